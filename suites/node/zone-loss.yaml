apiVersion: recoup/v1
kind: Experiment
metadata: {name: node/zone-loss}
spec:
  hypothesis: >-
    When one of three zones is lost with its control plane node and its worker, writes continue through the other zones
    within seconds, the echo pods are replaced there, DNS and Services work there, and the zone's nodes are ready soon
    after they return.
  profile: ha
  # The default is 300 s; 15 s shortens the experiment and changes nothing else.
  workload: {replicas: 2, tolerationSeconds: 15}
  probes:
    mesh: {enabled: true}
  observe: 120s
  untilReached: true
  milestones:
    # If the raft leader was in the zone, there is an election, and requests hang until then.
    - {name: writes through the other zones, when: {stable: api/write/@others/reused}, within: 15s, optional: true}
    # The load balancer removes the lost API server after two or three failed health checks (2 s apart, timeout 3 s).
    - {name: new connections through the load balancer, when: {stable: api/read/lb/new}, within: 20s}
    - {name: node not ready, when: notReady}
    - {name: pod replaced, when: replaced, beforeUndo: true}
    - {name: zone ready, when: ready, since: undo, within: 60s}
    - {name: member caught up, when: caughtUp, since: undo, within: 30s, optional: true}
  assertions:
    # See node/loss.
    - gap: {of: workload/service/@others, max: 5s}
    # The other zones still reach each other.
    - gap: {of: mesh/@others/@others, max: 3s}
    - noLostWrites: {}
    # See failover/control-plane. Clients need 45 s more to notice a node that is frozen.
    - available: {of: [dns, in-cluster-api, service-routing, applications], within: 150s, optional: true}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 2m, optional: true}
  expects:
    - leaseMoves: target
    - leaderMoves: target
    # Frozen lease holders exit when they find that another instance holds their lease.
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
  variants:
    - name: default
      steps:
        # Eviction takes at most 44 s until another controller-manager works, 60 s + 5 s + 15 s (see node/loss), and
        # 10 s if the control plane node is tainted first; the rest is time for the replacement.
        - pause: {on: workloadZone, for: 165s}
