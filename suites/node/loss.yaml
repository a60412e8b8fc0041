apiVersion: recoup/v1
kind: Experiment
metadata: {name: node/loss}
spec:
  hypothesis: >-
    When a worker is lost, it becomes NotReady, its pods are replaced on other nodes, the Service keeps responding, and
    the worker is ready again soon after it returns.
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
  assertions:
    # Until the node becomes NotReady, every other request still goes to the lost pod and hangs; the next one succeeds.
    - gap: {of: workload/service/@others, max: 5s}
    - gap: {of: api/write/lb/reused, max: 3s}
  variants:
    - name: paused
      steps:
        # Eviction takes at most 60 s + 5 s + 15 s; the rest is time for the replacement.
        - pause: {on: workloadNode, for: 115s}
      milestones:
        # The pod was frozen with its node. When the node resumes, it responds until its kubelet learns that it was deleted.
        - {name: old copy gone, when: staleGone, since: undo}
    - name: stopped
      steps:
        - stopNode: {on: workloadNode, for: 115s}
      expects:
        # Containers restart with their node.
        - containerRestarts: {on: target}
