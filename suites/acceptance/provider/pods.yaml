apiVersion: recoup/v1
kind: Experiment
metadata: {name: provider/pods}
spec:
  hypothesis: >-
    While the vendor restarts or replaces parts of the control plane, a scaled Deployment still becomes ready and a new
    pod is still scheduled, each within a minute.
  profile: ha
  probes:
    convergence: {enabled: true}
    scheduling: {enabled: true}
  observe: 3m
  milestones:
    # Measured from the end of the operation, which may take minutes.
    - {name: a change converges again, when: {stable: converge}, since: undo, within: 60s}
    - {name: pods are scheduled again, when: {stable: schedule}, since: undo, within: 60s}
  assertions:
    # With the default lease duration of 15 s, another controller-manager or scheduler takes over after up to 20 s, and
    # may be restarted as well.
    - gap: {of: converge, max: 60s}
    - gap: {of: schedule, max: 60s}
  expects:
    # The vendor decides which of the hidden components restart.
    - leaseMoves: any
    - leaderMoves: any
    - containerRestarts: {on: any}
  variants:
    - name: restart-api-server
      steps: [{operation: {name: restart-api-server}}]
    - name: fail-over-etcd
      steps: [{operation: {name: fail-over-etcd}}]
    - name: roll-control-plane
      steps: [{operation: {name: roll-control-plane, within: 10m}}]
