apiVersion: recoup/v1
kind: Experiment
metadata: {name: runtime/containerd-down}
spec:
  hypothesis: >-
    When a worker's container runtime is down, its running containers keep serving, the node becomes NotReady, and it
    is ready again soon after the runtime returns.
  profile: ha
  observe: 90s
  milestones:
    # The kubelet reports a runtime that has not responded for 30 s in its next status update, every 10 s.
    - {name: node not ready, when: notReady, within: 60s}
    # The kubelet reconnects to its runtime after up to 0.7 times the outage (gRPC's back-off; newer versions within
    # 3 s), and reports it in its next status update.
    - {name: node ready, when: ready, since: undo, within: 75s}
  assertions:
    # Running containers do not need the runtime.
    - succeeds: {of: workload/pod/@target, share: 0.99}
    # The node's pods leave the Service when it is not ready, so another worker must serve.
    - succeeds: {of: workload/pod/@others, share: 0.99}
    - gap: {of: workload/service/*, max: 3s}
    - gap: {of: api/write/lb/reused, max: 3s}
  variants:
    - name: default
      steps:
        - unit: {unit: containerd, on: workloadNode, for: 75s}
