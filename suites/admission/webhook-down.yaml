apiVersion: recoup/v1
kind: Experiment
metadata: {name: admission/webhook-down}
spec:
  hypothesis: >-
    When an admission webhook stops answering, controller-manager and scheduler keep their leases, no node becomes not
    ready, and a killed pod of the webhook's back end returns by itself.
  profile: ha
  streams:
    # The evidence: the webhook covers this namespace, and makes each write wait for longer than this stream does.
    admitted: {write: default/serviceaccount/default}
  observe: 60s
  milestones:
    # API servers learn of the removal by a watch.
    - {name: writes are admitted again, when: {stable: admitted}, since: undo, within: 15s}
  assertions:
    - fails: {of: admitted, after: 3s, share: 0.9}
    - sameHolder: kube-controller-manager
    - sameHolder: kube-scheduler
  variants:
    # The back end is recoup's workload, which speaks no TLS: it accepts connections, and never answers.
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
                    # A renewal of a lease has 5 s, so even a covered one would succeed.
                    timeoutSeconds: 2
                    rules:
                      - {apiGroups: ["*"], apiVersions: ["*"], resources: ["*/*"], operations: [CREATE, UPDATE], scope: Namespaced}
                    namespaceSelector:
                      matchExpressions:
                        - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, recoup]}
        - wait: 5s
        - killPods: {count: 1}
      milestones:
        # Before the webhook is removed.
        - {name: back end replaced, when: replaced, since: {step: 3}, within: 20s}
      assertions:
        # These writes go to an excluded namespace. 3 s allows for a busy machine.
        - gap: {of: api/write/lb/reused, max: 3s}
    # `Ignore` does not help: each renewal waits for the default of 10 s, and gives up after 5 s.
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
        # After the longest back-off of their containers.
        - {name: a controller-manager works again, when: {newHolder: kube-controller-manager}, since: undo, within: none}
