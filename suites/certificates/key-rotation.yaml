apiVersion: recoup/v1
kind: Experiment
metadata: {name: certificates/key-rotation}
spec:
  hypothesis: >-
    While the service account signing key is rotated, every API server accepts both old and new tokens. Afterwards, every
    worker still routes new Services.
  profile: ha
  streams:
    old-token: {token: {of: recoup/default}}
    new-token: {token: {of: recoup/default, renew: true}}
    # kube-proxy and the controllers authenticate with service account tokens.
    routes: {create: service}
  baseline: 15s
  stable: 5s
  observe: 90s
  milestones:
    # Measured from the last restart, which may cost the controller-manager its lease.
    - {name: every worker routes a new Service, when: {stable: routes/*}, since: undo, within: 80s}
  assertions:
    - gap: {of: old-token, max: 0s}
    - gap: {of: new-token, max: 0s}
    # One API server restarts at a time. 5 s allows for a busy host.
    - gap: {of: api/write/*/reused, max: 5s, together: true}
    - gap: {of: workload/service/*, max: 0s}
  expects:
    # Controller-manager and scheduler use the API server on their own node, and exit after 10 s without it.
    - leaseMoves: any
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: any}
  variants:
    - name: safe
      steps: [{rotateKeys: {overlap: true}}]
    # Pods keep their tokens for most of an hour.
    - name: unsafe
      steps: [{rotateKeys: {overlap: false}}]
