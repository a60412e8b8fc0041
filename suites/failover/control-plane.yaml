apiVersion: recoup/v1
kind: Experiment
metadata: {name: failover/control-plane}
spec:
  hypothesis: >-
    While any one control plane node is powered off, the API, the controllers, DNS, Services and add-ons work. The node
    then boots from its disk, and its API server and etcd member serve requests again.
  profile: ha
  stable: 5s
  untilReached: true
  assertions:
    # Clients close a dead connection after 45 s. An API server's endpoint expires after 15 s, and the other servers
    # remove it within 10 s.
    - available: {of: [api, in-cluster-api], within: 75s}
    # Another controller-manager takes over within 25 s. It needs 55 s more to declare the node NotReady, and until
    # then, a DNS pod on that node keeps its share of the lookups. The rest allows for client-go's back-off.
    - available: {of: [controllers, scheduler, heartbeats, new-pods, service-routing, dns, new-names], within: 2m}
    # Running pods and their routes do not depend on the control plane. On a cluster without workers, recoup uses the
    # budget of `dns`, because the lost node runs some of the pods.
    - available: {of: [applications], within: 5s}
    # What this cluster offers in addition. Any of it may have a pod on the lost node, so the budget is that of `dns`.
    - available:
        of: [pod-network, add-ons, aggregated-apis, webhooks, certificate-signing, logs-and-exec, namespace-deletion,
          node-ports, volumes, ingress]
        within: 2m
        optional: true
        advisory: true
    - available: {of: [workloads, services, load-balancers], within: 2m, optional: true, advisory: true}
    # An API server that starts before its etcd member exits after 20 s, and restarts after a back-off.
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
    - noLostWrites: {}
  variants:
    - name: default
      forEach: controlPlane
      steps:
        - stopNode: {on: controlPlane, for: 130s}
