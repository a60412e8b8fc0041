apiVersion: recoup/v1
kind: Experiment
metadata: {name: kubelet/crash-patterns}
spec:
  hypothesis: >-
    When a kubelet crashes, once or repeatedly, the init system restarts it every time, and the containers on its node
    are not affected.
  profile: ha
  observe: 60s
  assertions:
    # systemd restarts the kubelet after 1 s in kind, and after 10 s with the kubeadm package. Startup takes about 1 s.
    # See <https://github.com/kubernetes-sigs/kind/blob/main/images/base/files/etc/systemd/system/kubelet.service>.
    - comesBack: {within: 20s}
    - oldProcessGone: {}
    - gap: {of: workload/pod/*, max: 2s}
    - gap: {of: workload/service/*, max: 2s}
  variants:
    - name: one
      smoke: true
      optionalCanaries: [probes, finished-pod, static-pod]
      steps:
        - signal: {process: kubelet, on: worker, signal: KILL}
      milestones:
        - {name: kubelet healthy, when: {stable: health/kubelet/@target}}
    - name: five-in-a-row
      # Each signal is sent as soon as the kubelet is back. An init system with a start limit would give up here.
      steps:
        - signal: {process: kubelet, on: worker, signal: KILL, times: 5}
      milestones:
        - {name: kubelet healthy, when: {stable: health/kubelet/@target}}
    - name: spaced
      steps:
        - signal: {process: kubelet, on: worker, signal: KILL, times: 3, every: 10s}
      milestones:
        # The pauses are longer than `stable`, so this milestone may be reached after the first restart.
        - {name: kubelet healthy, when: {stable: health/kubelet/@target}}
