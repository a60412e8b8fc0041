apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/defragmentation}
spec:
  hypothesis: >-
    While etcd's members are defragmented, some API server always accepts writes, no write is lost, and running pods lose
    no request.
  profile: ha
  stable: 5s
  observe: 60s
  milestones:
    # Measured from the removal of the ballast. A member that was blocked only has to apply what it has received meanwhile.
    - {name: every API server writes, when: {stable: api/write/*/reused}, since: undo, within: 30s}
  assertions:
    # A member blocks only its own API server. 5 s allows for a leader change, and for members that share a disk.
    # See <https://etcd.io/docs/v3.5/op-guide/maintenance/#defragmentation>.
    - gap: {of: api/write/*/reused, max: 5s, together: true}
    - gap: {of: workload/service/*, max: 0s}
    - noLostWrites: {}
  expects:
    # Controller-manager and scheduler use the API server on their own node, and exit after 10 s without it.
    - leaseMoves: any
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: any}
  variants:
    # Each member is blocked for about as long as one with a few gigabytes on a fast disk.
    - name: safe
      steps: [{defragment: {oneAtATime: true, ballast: 30Mi, writeBytes: 4Mi}}]
    - name: unsafe
      steps: [{defragment: {oneAtATime: false, ballast: 30Mi, writeBytes: 4Mi}}]
