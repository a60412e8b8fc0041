apiVersion: recoup/v1
kind: Experiment
metadata: {name: node/zone-partition}
spec:
  hypothesis: >-
    When the nodes of two of three zones cannot reach each other, pods keep serving in both, the API stays available
    through the zones in which etcd still has a leader, and everything recovers soon after the connection returns.
  profile: ha
  probes:
    mesh: {enabled: true}
  # Long enough that new connections through the load balancer also reach a failed server: see etcd/member-loss.
  stable: 5s
  observe: 150s
  milestones:
    # The third zone reaches both others. If the raft leader is there, all members follow it. A leader in a partitioned
    # zone keeps its quorum with the third zone's member, which votes for no other candidate while it hears from the
    # leader. The remaining member then has no leader, and the load balancer removes its API server (see node/zone-loss).
    - {name: new connections through the load balancer, when: {stable: api/read/lb/new}, within: 20s, beforeUndo: true}
    # TCP backs off while packets are dropped: the next attempt may come up to 20 s later.
    - {name: members answer, when: {stable: etcd/put/*}, since: undo, within: 45s}
    - {name: API servers write, when: {stable: api/write/*/reused}, since: undo, within: 60s}
    # The load balancer is in no zone, so a kubelet loses its API server only if that server's etcd member has no
    # leader. Such nodes can stay NotReady for up to 40 s after the server recovers.
    - {name: nodes ready, when: ready, since: undo, within: 90s}
  assertions:
    - mesh: {}
    - succeeds: {of: workload/pod/*, share: 0.99}
    # An election takes up to 2 s. Up to etcd 3.4, a member that had no leader forces one or more when it is back.
    - gap: {of: api/write/@others/reused, max: 10s}
    - noLostWrites: {}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 4m, optional: true}
  expects:
    # See the elections above.
    - leaderMoves: others
    # Up to Kubernetes 1.32, the third zone's kubelet may have a keep-alive connection to an API server without a leader.
    - nodeNotReady: others
  variants:
    - name: short
      steps:
        # Too short for a node to become NotReady, so the Service keeps the pods of both zones.
        - drop: {between: [zone-a, zone-b], anyZones: true, for: 25s}
      assertions:
        # Every other request goes to the other zone and hangs; the next one succeeds.
        - gap: {of: workload/service/*, max: 5s}
    - name: one-way
      steps:
        # The first zone still receives packets of the second one, but its replies are lost, so no new connection works.
        - drop: {between: [zone-a, zone-b], anyZones: true, oneWay: true, for: 25s}
      assertions:
        # As above.
        - gap: {of: workload/service/*, max: 5s}
    - name: long
      milestones:
        # An API server without etcd fails its liveness checks, and may be restarted just after the undo. It has 30 s
        # to exit, so both budgets are 30 s longer. On Kubernetes 1.33, it was back after 55 s, and its node after 75 s.
        - {name: API servers write, when: {stable: api/write/*/reused}, since: undo, within: 90s}
        - {name: nodes ready, when: ready, since: undo, within: 120s}
      steps:
        # Long enough for a node to become NotReady.
        - drop: {between: [zone-a, zone-b], anyZones: true, for: 60s}
