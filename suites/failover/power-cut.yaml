apiVersion: recoup/v1
kind: Experiment
metadata: {name: failover/power-cut}
spec:
  hypothesis: >-
    After all nodes lose power at once, the cluster starts from its disks without help, and no acknowledged write is lost.
  profile: ha
  stable: 5s
  assertions:
    # etcd, the API servers, kube-proxy, the pod network and DNS start one after the other, each after a back-off.
    - recovers:
        of: [api, in-cluster-api, controllers, scheduler, heartbeats, new-pods, service-routing, dns, new-names,
          applications, rejoin]
        within: 4m
    - recovers:
        of: [pod-network, add-ons, aggregated-apis, webhooks, certificate-signing, logs-and-exec, namespace-deletion,
          node-ports, volumes, ingress]
        within: 4m
        optional: true
    - recovers: {of: [workloads, services, load-balancers], within: 4m, optional: true, advisory: true}
    - noLostWrites: {}
  variants:
    - name: default
      steps:
        - powerCut: {for: 5s}
