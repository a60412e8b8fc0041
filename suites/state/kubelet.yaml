apiVersion: recoup/v1
kind: Experiment
metadata: {name: state/kubelet}
spec:
  hypothesis: >-
    When a kubelet restarts or has a stale cache, its pods keep running and stay ready, and it applies every change
    that it has missed.
  profile: ha
  # From Kubernetes 1.35, a restarted kubelet keeps the probe results of containers that are older than 10 s.
  baseline: 12s
  probes:
    metrics: {enabled: false}
  variants:
    - name: restart
      canaries: [probes, failing-probes, init-containers, sidecar, finished-pod, static-pod, job, udp]
      steps:
        - signal: {process: kubelet, on: worker, signal: TERM}
    - name: changes-while-down
      canaries: [init-containers, sidecar, node-affinity, static-pod, statefulset, job]
      steps:
        - unit: {unit: kubelet, on: worker, for: 6s}
        - change: [init-containers/crash, sidecar/delete, node-affinity/remove-label, static-pod/remove]
        - change: [statefulset/delete-pods, job/create]
    - name: second-fault
      canaries: [init-containers, sidecar, static-pod]
      steps:
        - signal: {process: kubelet, on: worker, signal: KILL}
        - wait: 8s
        - change: [init-containers/crash, sidecar/crash, static-pod/crash]
    # The kubelet cannot reach the API, and has restarted in the meantime.
    - name: without-api
      canaries: [static-pod]
      steps:
        - drop: {on: worker, ports: [6443], for: 70s}
        - signal: {process: kubelet, on: worker, signal: KILL}
        - wait: 12s
        - change: [static-pod/remove]
    - name: delayed-watch
      canaries: [pod, daemonset, job]
      steps:
        - requests: {of: kubelet, on: worker, watches: {late: 3s}, for: 10s}
        - change: [pod/move, daemonset/roll-out, job/create]
    - name: expired-watch
      canaries: [probes, statefulset, job]
      steps:
        - requests: {of: kubelet, on: worker, watches: expired, for: 6s}
        - change: [probes/crash, statefulset/delete-pods, job/create]
