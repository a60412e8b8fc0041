apiVersion: recoup/v1
kind: Experiment
metadata: {name: kubelet/partition}
spec:
  hypothesis: >-
    When a worker cannot reach any API server, it becomes NotReady, its pods are replaced on other nodes while the old
    copies keep serving, and the old copies are removed soon after the connection returns.
  profile: ha
  # The default is 300 s; 15 s shortens the experiment and changes nothing else.
  workload: {replicas: 2, tolerationSeconds: 15}
  observe: 90s
  untilReached: true
  milestones:
    - {name: node not ready, when: notReady}
    - {name: node tainted, when: tainted}
    - {name: pod evicted, when: evicted}
    - {name: pod replaced, when: replaced, beforeUndo: true}
    - {name: node ready, when: ready, since: undo}
    - {name: old copy gone, when: staleGone, since: undo}
  assertions:
    # The node itself works; only its connection to the API servers is cut.
    - succeeds: {of: workload/pod/@target, share: 0.99}
    - gap: {of: workload/service/@others, max: 3s}
    - gap: {of: api/write/lb/reused, max: 3s}
  variants:
    - name: default
      steps:
        # Eviction takes at most 60 s + 5 s + 15 s; then the replacement runs while the old copy still does.
        - drop: {on: workloadNode, ports: [6443], for: 115s}
