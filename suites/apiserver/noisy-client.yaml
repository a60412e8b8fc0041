apiVersion: recoup/v1
kind: Experiment
metadata: {name: apiserver/noisy-client}
spec:
  hypothesis: >-
    When one client sends more slow writes than the API servers' concurrency limit allows, that client receives HTTP 429,
    while administrators' writes, Lease renewals and Deployment changes stay within their budgets.
  profile: ha
  probes:
    convergence: {enabled: true}
  setup:
    - apply:
        objects:
          - apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: recoup-noisy}
            rules: [{apiGroups: [""], resources: [configmaps], resourceNames: [standing-0], verbs: [patch]}]
          - apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRoleBinding
            metadata: {name: recoup-noisy}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: recoup-noisy}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "recoup:noisy"}]
          # Each write of this client occupies its API Priority and Fairness seat for 10 s, in a webhook that never
          # responds. Large lists also occupy seats, but on a small host they would exhaust the CPU first.
          - apiVersion: admissionregistration.k8s.io/v1
            kind: ValidatingWebhookConfiguration
            metadata: {name: recoup-noisy}
            webhooks:
              - name: slow.recoup.dev
                clientConfig: {service: {namespace: recoup, name: workload, port: 8080}}
                admissionReviewVersions: [v1]
                sideEffects: None
                failurePolicy: Ignore
                rules: [{apiGroups: [""], apiVersions: [v1], resources: [configmaps], operations: [UPDATE]}]
                matchConditions: [{name: noisy, expression: "request.userInfo.username == 'recoup:noisy'"}]
  observe: 60s
  assertions:
    # 3 s allows for a busy host.
    - gap: {of: api/write/*/reused, max: 3s}
    - succeeds: {of: api/write/*/reused, after: 5s, share: 0.95}
    - gap: {of: converge, max: 15s}
    - sameHolder: kube-controller-manager
    - sameHolder: kube-scheduler
  variants:
    - name: safe
      setup:
        - apply:
            objects:
              - apiVersion: flowcontrol.apiserver.k8s.io/v1
                kind: PriorityLevelConfiguration
                metadata: {name: recoup-noisy}
                spec:
                  type: Limited
                  limited: {nominalConcurrencyShares: 2, borrowingLimitPercent: 0, limitResponse: {type: Reject}}
              - apiVersion: flowcontrol.apiserver.k8s.io/v1
                kind: FlowSchema
                metadata: {name: recoup-noisy}
                spec:
                  priorityLevelConfiguration: {name: recoup-noisy}
                  matchingPrecedence: 500
                  rules:
                    - subjects: [{kind: User, user: {name: "recoup:noisy"}}]
                      resourceRules: [{verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"]}]
      # Each server receives 40 writes per second that take 10 s each: twice its limit of 200 concurrent writes.
      # See `MaxMutatingRequestsInFlight` in <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/config.go>.
      steps:
        - load: {as: "recoup:noisy", mix: {update: 1}, objects: 1, rate: 120/s, timeout: 15s, floods: true, for: 30s}
    - name: unsafe
      flags:
        kube-apiserver: {enable-priority-and-fairness: "false"}
      steps:
        - load: {as: "recoup:noisy", mix: {update: 1}, objects: 1, rate: 120/s, timeout: 15s, floods: true, for: 30s}
