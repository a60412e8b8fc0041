apiVersion: recoup/v1
kind: Experiment
metadata: {name: failover/eviction}
spec:
  hypothesis: >-
    While a worker stays off until Kubernetes has moved its pods, the workloads that are meant to survive keep serving.
    All workloads have their replicas again after the worker's return.
  profile: ha
  stable: 5s
  assertions:
    # See failover/worker.
    - available:
        of: [api, in-cluster-api, controllers, scheduler, heartbeats, new-pods, service-routing, dns, new-names,
          applications]
        within: 90s
    - available: {of: [workloads, services, load-balancers], within: 90s, optional: true, advisory: true}
    - recovers:
        of: [api, in-cluster-api, controllers, scheduler, heartbeats, new-pods, service-routing, dns, new-names,
          applications, rejoin]
        within: 150s
    - recovers: {of: [workloads, services, load-balancers], within: 150s, optional: true, advisory: true}
  variants:
    - name: default
      steps:
        # By default, pods are evicted after about 355 s. Their replacements get another minute to start.
        - stopNode: {on: worker, for: 7m}
