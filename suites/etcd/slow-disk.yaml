apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/slow-disk}
spec:
  hypothesis: >-
    When the disk of an etcd member is limited to 20 writes per second, no acknowledged write is lost: a slow follower
    does not affect writes through the others, a slow leader slows every write or loses its leadership, etcd's metrics
    show which disk is slow, and writes recover when the limit is removed.
  profile: ha
  probes:
    # Pins the default rate, which recoup would halve on small hosts: a limit only affects a member that has
    # enough work.
    api: {period: 250ms}
    etcd: {period: 250ms}
  stable: 5s
  observe: 60s
  milestones:
    # The member writes its backlog, no longer limited to 20 writes per second.
    - {name: member answers, when: {stable: etcd/put/@target}, since: undo, within: 30s}
    - {name: its API server writes, when: {stable: api/write/@target/reused}, since: undo, within: 45s}
  assertions:
    # Running pods and Service routing do not depend on the control plane.
    - gap: {of: workload/service/*, max: 1s}
    - gap: {of: workload/pod/*, max: 1s}
    # This keep-alive connection may lead to the slow member's API server: 30 s of fault, and its budget of 45 s.
    - gap: {of: api/write/lb/reused, max: 75s}
    # Latency must return to the baseline. With a leader that is still slow, the factor is 27 or more; on a busy host it
    # was 3.2.
    - slowdown: {of: api/write/@others/reused, during: after, p50: 12x}
    - noLostWrites: {}
    # A sync of the log takes 1 to 2 ms, with the limit 500 ms. Metrics are read every 5 s, so some syncs from before
    # and after the limit are included, and the mean grows 25 times.
    # On a slow disk, a sync may take 100 ms without the limit.
    - metricMoves: {component: etcd, metric: walFsync, atLeast: 2x}
  expects:
    # Controller-manager and scheduler use the API server on their own node. If it cannot write for longer than their
    # renew deadline of 10 s, they exit and lose their leases.
    - leaseMoves: target
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
  variants:
    - name: follower
      steps:
        - limit: {process: etcd, on: raftFollower, to: {writeIops: 20}, for: 30s}
      assertions:
        # The other two members are the majority. 3 s allows for a busy host.
        - gap: {of: api/write/@others/reused, max: 3s}
        - succeeds: {of: api/write/@others/reused, after: 1s, share: 0.98}
        - slowdown: {of: api/write/@others/reused, p50: 12x}
        - sameLeader: {}
    - name: leader
      steps:
        - limit: {process: etcd, on: raftLeader, to: {writeIops: 20}, for: 30s}
      assertions:
        # A leader that writes its log too late may lose its leadership. An election takes 1 to 2 s.
        - gap: {of: api/write/@others/reused, max: 15s}
      expects:
        # Every write waits for the leader, whichever API server receives it.
        - leaseMoves: others
        - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: others}
