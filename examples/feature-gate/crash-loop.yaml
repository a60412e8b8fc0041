apiVersion: recoup/v1
kind: Experiment
metadata: {name: feature-gate/crash-loop}
spec:
  hypothesis: With the shorter restart back-off, a scheduler that crashes four times in a row restarts quickly each time.
  profile: ./kind.yaml
  assertions:
    # The back-off is 0, 1, 2 and 4 s with the gate, and 0, 10, 20 and 40 s without it.
    - comesBack: {within: 25s}
    - gap: {of: workload/service/*, max: 2s}
    - succeeds: {of: workload/service/*, share: 0.9}
  variants:
    - name: default
      steps:
        - signal: {process: kube-scheduler, on: controlPlane, signal: KILL, times: 4}
