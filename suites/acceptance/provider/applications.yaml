apiVersion: recoup/v1
kind: Experiment
metadata: {name: provider/applications}
spec:
  hypothesis: >-
    While the vendor replaces the whole control plane, running applications keep serving.
  profile: ha
  observe: 3m
  assertions:
    # Running pods and routes need no control plane. A lost packet is sent again after 1 s.
    - gap: {of: workload/service/*, max: 2s}
  expects:
    - leaseMoves: any
    - leaderMoves: any
    - containerRestarts: {on: any}
  variants:
    - name: roll-control-plane
      steps:
        - operation: {name: roll-control-plane, within: 10m}
        # New leaders may take this long to change routes.
        - wait: 30s
