apiVersion: recoup/v1
kind: Experiment
metadata: {name: scale/services}
# kube-proxy/many-services with five times as many Services. `--all` omits it: use `cargo recoup run suites/scale`.
spec:
  hypothesis: >-
    With 5,000 Services, a new Service is still reachable from every node within seconds, and connections through an old one
    are at most five times slower than before.
  # Every kube-proxy does the same work, so more nodes would only take CPU time from each other.
  profile: single
  observe: 60s
  assertions:
    # In iptables mode, the first packet of a connection passes up to one rule for each Service.
    - slowdown: {of: workload/service/*, p50: 5x}
  variants:
    - name: iptables
      assertions:
        - growth: {within: 15s}
      steps:
        - services: {count: 5000, for: 20m}
    - name: nftables
      kubeProxyMode: nftables
      assertions:
        - growth: {within: 15s}
      steps:
        - services: {count: 5000, for: 20m}
