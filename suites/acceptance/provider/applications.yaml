apiVersion: recoup/v1
kind: Experiment
metadata: {name: provider/applications}
spec:
  hypothesis: >-
    While the vendor replaces the entire control plane, running applications keep serving.
  profile: ha
  observe: 3m
  assertions:
    # Running pods and Service routing do not depend on the control plane. A lost packet is sent again after 1 s.
    - gap: {of: workload/service/*, max: 2s}
  expects:
    - leaseMoves: any
    - leaderMoves: any
    - containerRestarts: {on: any}
  variants:
    - name: roll-control-plane
      steps:
        - operation: {name: roll-control-plane, within: 10m}
        # Newly elected controllers may take this long to update the Service's endpoints.
        - wait: 30s
