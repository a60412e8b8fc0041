apiVersion: recoup/v1
kind: Experiment
metadata: {name: provider/functions}
spec:
  hypothesis: >-
    While the vendor replaces the entire control plane, every worker resolves names, reaches the API through the Service
    `kubernetes`, and routes new Services.
  profile: ha
  observe: 3m
  assertions:
    # DNS responds from its cache. A replica on a control plane node may restart with that node.
    - gap: {of: health/dns/*, max: 5s, partial: 90s}
    # A stopped API server stays in the Service for up to 25 s, and three may stop in a row.
    - gap: {of: health/in-cluster-api/*, max: 15s, partial: 90s}
    # See provider/pods.
    - gap: {of: health/service-routing/*, max: 60s}
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 60s, optional: true}
    # Whatever else the cluster offers must work again. An add-on may have to start on a new node.
    - recovers:
        of: [pod-network, add-ons, aggregated-apis, webhooks, certificate-signing, logs-and-exec, namespace-deletion,
          node-ports, volumes, ingress]
        within: 2m
        optional: true
    - recovers: {of: [workloads, services, load-balancers], within: 2m, optional: true, advisory: true}
  expects:
    # The vendor decides which of the hidden components restart.
    - leaseMoves: any
    - leaderMoves: any
    - containerRestarts: {on: any}
  variants:
    - name: roll-control-plane
      steps: [{operation: {name: roll-control-plane, within: 10m}}]
