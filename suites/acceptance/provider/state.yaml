apiVersion: recoup/v1
kind: Experiment
metadata: {name: provider/state}
spec:
  hypothesis: >-
    Workloads, endpoints, quotas and dependents converge to the correct state, even if the vendor rolls the control plane
    while they change.
  profile: ha
  observe: 3m
  canaries: [deployment, daemonset, job, quota, owners, manual-endpoints]
  variants:
    - name: steady
      steps:
        - change: [deployment/evict, daemonset/roll-out, job/create, quota/exceed, owners/delete, manual-endpoints/update]
        - change: [deployment/roll-out]
    - name: roll-control-plane
      steps:
        - change: [deployment/roll-out, daemonset/roll-out, job/create, quota/exceed]
        - operation: {name: roll-control-plane, within: 10m}
        - change: [deployment/evict, owners/delete, manual-endpoints/update]
      expects:
        # The vendor decides which of the hidden components restart.
        - leaseMoves: any
        - leaderMoves: any
        - containerRestarts: {on: any}
