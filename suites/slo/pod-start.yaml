apiVersion: recoup/v1
kind: Experiment
metadata: {name: slo/pod-start}
spec:
  hypothesis: >-
    Without any fault, a scaled Deployment is ready and a new pod is scheduled within 5 s, which is the Kubernetes SLO for
    pod startup.
  profile: ha
  probes:
    # At the default rate, the new pods saturate a host with two cores.
    convergence: {enabled: true, period: 4s, slow: 5s}
    scheduling: {enabled: true, period: 4s, slow: 5s}
  assertions:
    # The SLO covers 99 % of pods, and excludes image pulls. Here, every pod must meet it. On two cores, a Deployment
    # takes up to 1.3 s. See
    # <https://github.com/kubernetes/community/blob/master/sig-scalability/slos/pod_startup_latency.md>.
    - gap: {of: converge, max: 5s}
    - gap: {of: schedule, max: 5s}
  variants:
    - name: default
      steps:
        - wait: 2m
