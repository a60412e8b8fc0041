apiVersion: recoup/v1
kind: Experiment
metadata: {name: operator/failover}
spec:
  hypothesis: When the leading pod is deleted or crashes, Widgets are reconciled again within 20 s.
  profile: single
  setup:
    - loadImage: widget-operator:dev
    - apply: {files: [../../deploy/]}
  streams:
    operator: {lease: widgets/widget-operator}
    widgets: {reconcile: {object: widgets/widget/a, change: .spec.size, until: .status.size}}
  assertions:
    - gap: {of: widgets/*, max: 20s}
  variants:
    - name: deleted
      steps:
        - killPods: {of: {holderOf: operator}}
      milestones:
        # The Lease lasts 10 s. Failover is faster if the leader releases the Lease before it exits.
        - {name: takeover, when: {newHolder: operator}, within: 20s}
    # The kubelet restarts the container in the same pod, which still holds the Lease, so there may be no failover.
    - name: crashed
      steps:
        - killPods: {of: {holderOf: operator}, signal: KILL}
