apiVersion: recoup/v1
kind: Experiment
metadata: {name: drain/nodes}
spec:
  hypothesis: >-
    Each node can be drained, and rebooted if recoup can do that. Meanwhile, the workloads that are meant to survive
    drop no request, and afterwards all workloads have their replicas again.
  profile: ha
  baseline: 6s
  stable: 3s
  # The echo pods stay where they are.
  probes: {workload: {enabled: false}}
  assertions:
    # A replacement that fits on no other node starts only after the uncordon.
    - recovers: {of: [workloads, add-ons, new-connections, keep-alive], within: 150s, optional: true}
  variants:
    - name: default
      steps:
        - maintainNode: {reboot: true}
