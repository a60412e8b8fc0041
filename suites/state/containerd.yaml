apiVersion: recoup/v1
kind: Experiment
metadata: {name: state/containerd}
spec:
  hypothesis: >-
    When a node's container runtime restarts, its containers keep running, and the API reports what really runs on the
    node.
  profile: ha
  baseline: 4s
  probes:
    metrics: {enabled: false}
  variants:
    - name: restart
      canaries: [probes, sidecar, finished-pod, static-pod]
      steps:
        - signal: {process: containerd, on: worker, signal: KILL}
    - name: changes-while-down
      canaries: [probes, pod, daemonset, job]
      steps:
        - unit: {unit: containerd, on: worker, for: 6s}
        - change: [probes/crash, pod/delete, daemonset/roll-out, job/create]
    # The kubelet reports the node as not ready within 45 s. The node is unreachable at most 55 s after the kubelet stops.
    - name: second-fault
      canaries: [deployment, daemonset]
      steps:
        - unit: {unit: containerd, on: worker, for: 130s}
        - wait: 46s
        - unit: {unit: kubelet, on: {sameAs: 1}, for: 88s}
