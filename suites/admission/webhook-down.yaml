apiVersion: recoup/v1
kind: Experiment
metadata: {name: admission/webhook-down}
spec:
  hypothesis: >-
    When an admission webhook stops responding, controller-manager and scheduler keep their Leases, all nodes stay Ready,
    and a killed pod of the webhook's backend is replaced.
  profile: ha
  baseline: 5s
  streams:
    # Proves that the fault works: the webhook covers this namespace, and delays each write beyond the stream's timeout.
    admitted: {write: default/serviceaccount/default}
  observe: 60s
  milestones:
    # API servers watch webhook configurations, so they notice the removal quickly.
    - {name: writes are admitted again, when: {stable: admitted}, since: undo, within: 15s}
  assertions:
    - fails: {of: admitted, after: 3s, share: 0.9}
    - sameHolder: kube-controller-manager
    - sameHolder: kube-scheduler
  variants:
    # The backend is recoup's echo pods. They do not speak TLS, so they accept connections but never respond.
    - name: safe
      steps:
        - apply:
            for: 30s
            objects:
              - apiVersion: admissionregistration.k8s.io/v1
                kind: ValidatingWebhookConfiguration
                metadata: {name: recoup-webhook-down}
                webhooks:
                  - name: silent.recoup.dev
                    clientConfig: {service: {namespace: recoup, name: workload, port: 8080}}
                    admissionReviewVersions: [v1]
                    sideEffects: None
                    failurePolicy: Ignore
                    # A Lease renewal times out after 5 s, so it would succeed even if the webhook covered it.
                    timeoutSeconds: 2
                    rules:
                      - {apiGroups: ["*"], apiVersions: ["*"], resources: ["*/*"], operations: [CREATE, UPDATE], scope: Namespaced}
                    namespaceSelector:
                      matchExpressions:
                        - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, recoup]}
        - wait: 5s
        - killPods: {count: 1}
      milestones:
        # The pod must be replaced before the webhook is removed.
        - {name: back end replaced, when: replaced, since: {step: 3}, within: 20s}
      assertions:
        # These writes go to an excluded namespace. 3 s allows for a busy host.
        - gap: {of: api/write/lb/reused, max: 3s}
    # `Ignore` does not help: the default webhook timeout is 10 s, but a Lease renewal times out after 5 s. See
    # `TimeoutSeconds` in <https://github.com/kubernetes/api/blob/v0.35.0/admissionregistration/v1/types.go>, and
    # `NewFromKubeconfig` in
    # <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/resourcelock/interface.go>.
    - name: unsafe
      steps:
        - apply:
            for: 30s
            objects:
              - apiVersion: admissionregistration.k8s.io/v1
                kind: ValidatingWebhookConfiguration
                metadata: {name: recoup-webhook-down}
                webhooks:
                  - name: silent.recoup.dev
                    clientConfig: {service: {namespace: recoup, name: workload, port: 8080}}
                    admissionReviewVersions: [v1]
                    sideEffects: None
                    failurePolicy: Ignore
                    rules:
                      - {apiGroups: ["*"], apiVersions: ["*"], resources: ["*/*"], operations: [CREATE, UPDATE]}
      milestones:
        # This depends on the restart back-off of the controller-managers.
        - {name: a controller-manager works again, when: {newHolder: kube-controller-manager}, since: undo, within: none}
