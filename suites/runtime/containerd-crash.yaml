apiVersion: recoup/v1
kind: Experiment
metadata: {name: runtime/containerd-crash}
spec:
  hypothesis: >-
    When a worker's container runtime crashes, it is restarted within seconds, the echo pods' Service keeps responding,
    and pods that are killed meanwhile are replaced within a minute.
  profile: ha
  workload: {replicas: 4}
  observe: 60s
  milestones:
    # The kubelet waits for 10 s before it tries again to start a pod, and once more if the runtime is not back by then.
    # The rest is for a busy host.
    - {name: pods replaced, when: replaced, within: 45s}
  assertions:
    # systemd restarts containerd after 1 s in kind, and after 5 s with the upstream unit:
    # <https://github.com/containerd/containerd/blob/main/containerd.service>.
    - comesBack: {within: 20s}
    - oldProcessGone: {}
    # See workload/kill.
    - gap: {of: workload/service/*, max: 5s}
  variants:
    - name: default
      steps:
        - signal: {process: containerd, on: workloadNode, signal: KILL}
        # Three of four pods on two workers: at least one new pod needs the crashed runtime.
        - killPods: {share: 75%}
