apiVersion: recoup/v1
kind: Experiment
metadata: {name: failover/worker}
spec:
  hypothesis: >-
    While a worker is powered off, the API, DNS, Services, add-ons and new pods work on the other workers. The worker
    then boots from its disk, rejoins the cluster, and runs pods again.
  profile: ha
  stable: 5s
  untilReached: true
  assertions:
    # The worker's pods keep their share of the requests until it is NotReady, which takes up to 60 s.
    - available:
        of: [api, in-cluster-api, controllers, scheduler, heartbeats, new-pods, service-routing, dns, new-names,
          applications]
        within: 90s
    - available:
        of: [pod-network, add-ons, aggregated-apis, webhooks, certificate-signing, logs-and-exec, namespace-deletion,
          node-ports, volumes, ingress]
        within: 90s
        optional: true
        advisory: true
    - available: {of: [workloads, services, load-balancers], within: 90s, optional: true, advisory: true}
    # See failover/control-plane.
    - recovers:
        of: [api, in-cluster-api, controllers, scheduler, heartbeats, new-pods, service-routing, dns, new-names,
          applications, rejoin]
        within: 150s
    - recovers:
        of: [pod-network, add-ons, aggregated-apis, webhooks, certificate-signing, logs-and-exec, namespace-deletion,
          node-ports, volumes, ingress]
        within: 150s
        optional: true
    - recovers: {of: [workloads, services, load-balancers], within: 150s, optional: true, advisory: true}
  variants:
    - name: default
      steps:
        - stopNode: {on: worker, for: 100s}
