apiVersion: recoup/v1
kind: Experiment
metadata: {name: operator/api-outage}
spec:
  hypothesis: After an API outage that outlasts its Lease, the operator reconciles Widgets again without a restart.
  profile: single
  setup:
    - loadImage: widget-operator:dev
    - apply: {files: [../../deploy/]}
  streams:
    operator: {lease: widgets/widget-operator}
    widgets: {reconcile: {object: widgets/widget/a, change: .spec.size, until: .status.size}}
  observe: 2m
  milestones:
    # The difference between these two milestones is the operator's own recovery time.
    - {name: API back, when: {succeeds: api/write/lb/reused}, since: undo, within: none}
    - {name: reconciles again, when: {succeeds: widgets/*}, since: undo, within: 60s}
  variants:
    - name: default
      steps:
        - staticPod: {pod: kube-apiserver, on: controlPlanes, for: 15s}
