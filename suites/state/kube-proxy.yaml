apiVersion: recoup/v1
kind: Experiment
metadata: {name: state/kube-proxy}
spec:
  hypothesis: >-
    When kube-proxy restarts or has a stale cache, established UDP flows stay on healthy pods, and move away from pods
    that were removed.
  profile: ha
  baseline: 4s
  probes:
    metrics: {enabled: false}
  canaries: [udp]
  variants:
    - name: restart
      steps:
        - signal: {process: kube-proxy, on: worker, signal: KILL}
    - name: changes-while-down
      steps:
        - containerDown: {process: kube-proxy, on: worker, for: 8s}
        - change: [udp/roll-out]
    # The second fault is the loss of all pods of the Service.
    - name: second-fault
      steps:
        - signal: {process: kube-proxy, on: worker, signal: KILL}
        - wait: 8s
        - change: [udp/scale-to-zero]
    - name: delayed-watch
      steps:
        - requests: {of: kube-proxy, on: worker, watches: {late: 3s}, for: 10s}
        - change: [udp/scale-to-zero]
        - wait: 4s
        - change: [udp/scale-up]
    - name: expired-watch
      steps:
        - requests: {of: kube-proxy, on: worker, watches: expired, for: 8s}
        - change: [udp/roll-out]
