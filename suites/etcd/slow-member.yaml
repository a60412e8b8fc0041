apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/slow-member}
spec:
  hypothesis: >-
    When packets from one etcd member to its peers are delayed by 100 ms, the leader does not change and no write is
    lost: a slow follower slows only the API server on its node, a slow leader slows every write by its round trips, and
    etcd's metrics show which member is slow.
  profile: ha
  probes:
    workload: {period: 50ms}
  observe: 60s
  assertions:
    # Packets are delayed, not lost, so responses arrive late. 3 s allows for a busy host.
    - gap: {of: api/write/*/reused, max: 3s}
    - gap: {of: etcd/put/*, max: 3s}
    # Running pods and Service routing do not depend on the control plane, so no request may be lost.
    - gap: {of: workload/service/*, max: 0s}
    - gap: {of: workload/pod/*, max: 0s}
    # 100 ms is a tenth of the election timeout of 1 s, and heartbeats arrive as often as before, each slightly later.
    - sameLeader: {}
    - noLostWrites: {}
    # Latency must return to the baseline. With a leader that is still slow, the factor is 4 or more; 3 allows for a
    # busy host.
    - slowdown: {of: api/write/*/reused, during: after, p50: 3x}
  variants:
    - name: follower
      steps:
        # A member records the smoothed round-trip times to its peers every 30 s (rafthttp: statusMonitoringInterval):
        # in 65 s, at least once after half a minute of delay.
        - slow: {on: raftFollower, peers: controlPlanes, ports: [2380], delay: 100ms, jitter: 10ms, for: 65s}
      assertions:
        # Round trips between members normally take 1 to 2 ms. On a busy host or soon after an earlier delay, the
        # smoothed value is 36 to 124 ms, and 100 ms more may not double it.
        - metricMoves: {component: etcd, metric: peerRoundTrip, on: target, atLeast: 1.5x}
        # The leader and the other follower are the majority.
        - slowdown: {of: api/write/@others/reused, p50: 3x}
        - slowdown: {of: etcd/put/@others, p50: 3x}
    - name: leader
      steps:
        # Enough for response times. No metric is judged here.
        - slow: {on: raftLeader, peers: controlPlanes, ports: [2380], delay: 100ms, jitter: 10ms, for: 40s}
      assertions:
        # One round trip to a follower, and one more to the leader if another member receives the write: 200 ms on top
        # of the 5 to 15 ms that a write takes. Above a factor of 60, something else is slow.
        - slowdown: {of: api/write/*/reused, p50: 60x}
