apiVersion: recoup/v1
kind: Experiment
metadata: {name: provider/operation}
spec:
  hypothesis: >-
    While the vendor restarts or replaces parts of the control plane, the API is unavailable for seconds at most, and
    no acknowledged write is lost.
  profile: ha
  observe: 3m
  milestones:
    # Measured from the end of the operation: the first outage may come minutes after its start.
    - {name: writes back, when: {stable: api/write/lb/reused}, since: undo, within: 60s}
    - {name: new connections back, when: {stable: api/read/lb/new}, since: undo, within: 60s}
  assertions:
    - gap: {of: api/read/lb/new, max: 10s}
    - gap: {of: api/write/lb/reused, max: 15s}
    - noLostWrites: {}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 2m, optional: true}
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
