apiVersion: recoup/v1
kind: Experiment
metadata: {name: kube-proxy/many-services}
spec:
  hypothesis: >-
    With 1,000 Services, a new Service is still reachable from every node within seconds, and connections through an old one
    are as fast as before.
  profile: ha
  observe: 60s
  assertions:
    - slowdown: {of: workload/service/*, p50: 3x}
  expects:
    # Creating hundreds of objects per second may overload a small host, which is not what this experiment tests.
    - leaseMoves: any
    - leaderMoves: any
  variants:
    # About 30 s with each of 0, 500 and 1,000 Services. On a host with two cores, 6 to 13 Services were
    # created per second. suites/scale/services.yaml has 5,000.
    - name: one-endpoint
      assertions:
        # No setting determines this time. In iptables mode, kube-proxy before Kubernetes 1.27 writes the rules of all
        # Services for each change, and here five of them do so at once on one host.
        - growth: {within: 5s}
      steps:
        - services: {count: 1000, parts: 2, for: 600s}
    # The same as one-endpoint in another mode of kube-proxy, to compare the two.
    - name: nftables
      kubeProxyMode: nftables
      assertions:
        - growth: {within: 5s}
      steps:
        - services: {count: 1000, parts: 2, for: 600s}
    - name: ten-endpoints
      assertions:
        # There are six times as many rules.
        - growth: {within: 15s}
      steps:
        - services: {count: 1000, parts: 2, endpoints: 10, for: 900s}
