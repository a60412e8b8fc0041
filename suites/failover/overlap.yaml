apiVersion: recoup/v1
kind: Experiment
metadata: {name: failover/overlap}
spec:
  hypothesis: >-
    A worker boots and runs pods while a control plane node is powered off. What a node needs only at its start does not
    depend on a single control plane node either.
  profile: ha
  stable: 5s
  untilReached: true
  assertions:
    # The budget of failover/control-plane, from the worker's first response. A worker rejoins within half of it.
    - available:
        of: [api, in-cluster-api, controllers, scheduler, heartbeats, new-pods, service-routing, dns, new-names,
          applications, rejoin]
        within: 2m
        afterStep: 2
    - available:
        of: [pod-network, add-ons, aggregated-apis, webhooks, certificate-signing, logs-and-exec, namespace-deletion,
          node-ports, volumes, ingress]
        within: 2m
        afterStep: 2
        optional: true
        advisory: true
    - available: {of: [workloads, services, load-balancers], within: 2m, afterStep: 2, optional: true, advisory: true}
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
        - stopNode: {on: controlPlane, for: 140s}
        - stopNode: {on: worker, for: 5s}
