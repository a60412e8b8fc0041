apiVersion: recoup/v1
kind: Experiment
metadata: {name: apiserver/slow-network}
spec:
  hypothesis: >-
    When the network delays API servers by 200 ms, requests take longer but do not fail, controllers keep their leases
    and converge, and response times return to normal when the delay ends.
  profile: ha
  probes:
    # Longer than the default of 1 s, as for real clients: a late response is not an error.
    api: {timeout: 5s}
    workload: {period: 50ms}
    # At the default rate, the new pods saturate a host with two cores, which distorts the response times.
    convergence: {enabled: true, period: 5s}
  observe: 60s
  assertions:
    # Responses are late, but they arrive.
    - succeeds: {of: api/write/@target/reused, after: 2s, share: 0.99}
    - succeeds: {of: api/read/@target/reused, after: 2s, share: 0.99}
    # A request on a keep-alive connection takes 3 to 15 ms, plus one round trip of 200 ms. Above these factors,
    # requests are queueing.
    - slowdown: {of: api/write/@target/reused, p50: 60x}
    - slowdown: {of: api/read/@target/reused, p50: 120x}
    # Latency must return to the baseline. With a network that is still slow, the factor is 7 or more. On a host with
    # two cores, it was 2.7 without any fault during a busy half minute.
    - slowdown: {of: api/write/*/reused, during: after, p50: 6x}
    - slowdown: {of: api/read/*/reused, during: after, p50: 6x}
    # A changed Deployment takes a few dozen consecutive requests by controllers, scheduler and kubelet. Even with three
    # round trips of 200 ms for a new connection each, they take well below 30 s.
    - gap: {of: converge, max: 30s}
    # 200 ms is a tenth of the interval between two lease renewals.
    - sameHolder: kube-controller-manager
    - sameHolder: kube-scheduler
    - sameLeader: {}
    # Running pods and Service routing do not depend on the control plane, so no request may be lost.
    - gap: {of: workload/service/*, max: 0s}
    - gap: {of: workload/pod/*, max: 0s}
    - noLostWrites: {}
  variants:
    - name: one
      steps:
        - slow: {on: controlPlane, ports: [6443], delay: 200ms, for: 40s}
      assertions:
        # The other API servers share only etcd with the target, and on a host with two cores the CPU (a factor of 3.3 was
        # seen). If they were delayed too, the factor would be 10 or more.
        - slowdown: {of: api/write/@others/reused, p50: 6x}
        - slowdown: {of: api/read/@others/reused, p50: 6x}
    - name: all
      steps:
        - slow: {on: controlPlanes, ports: [6443], delay: 200ms, for: 40s}
