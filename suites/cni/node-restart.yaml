apiVersion: recoup/v1
kind: Experiment
metadata: {name: cni/node-restart}
spec:
  hypothesis: >-
    When a worker restarts, its pods get new addresses, and pods on other workers reach them soon after it returns.
  profile: ha
  probes:
    mesh: {enabled: true}
  milestones:
    - {name: pods reached again, when: {stable: podmesh/@others/@target}, since: undo}
    # With a stale endpoint, every other request still fails, which `gap` tolerates for a while.
    - {name: Service leads to them again, when: {stable: workload/service/@others}, since: undo}
  assertions:
    # Every other request goes to the lost pod and hangs; the next one succeeds.
    - gap: {of: workload/service/@others, max: 5s}
  expects:
    # Containers restart with their node.
    - containerRestarts: {on: target}
  variants:
    - name: default
      steps:
        # Shorter than the grace period of 40 s, so that the pods stay on their node.
        - stopNode: {on: workloadNode, for: 20s}
