apiVersion: recoup/v1
kind: Experiment
metadata: {name: slo/api-server-down}
spec:
  hypothesis: >-
    While one of three API servers is down, killed pods are replaced, a Deployment is scaled, and new pods are scheduled,
    each within 80 s, and DNS and Services keep working.
  profile: ha
  workload: {replicas: 6}
  probes:
    # At the default rate, the new pods saturate a host with two cores.
    convergence: {enabled: true, period: 5s}
    scheduling: {enabled: true, period: 5s}
  observe: 60s
  untilReached: true
  milestones:
    # Controller-manager and scheduler use the API server on their own node. If they have the leases, others take over.
    # After a kill, this takes up to 65 s (controller-manager/lease-expiry); then the pods start.
    - {name: pods replaced, when: replaced, within: 80s, beforeUndo: true}
  assertions:
    # See above.
    - gap: {of: converge, max: 80s}
    - gap: {of: schedule, max: 80s}
    # See apiserver/instance-loss.
    - gap: {of: api/write/@others/reused, max: 3s}
    # Until the Service is updated, every other request may go to a killed pod; the next one succeeds.
    - gap: {of: workload/service/*, max: 5s}
    - available:
        of: [in-cluster-api, controllers, scheduler, heartbeats, service-routing, dns, applications]
        within: 80s
        optional: true
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 2m, optional: true}
  expects:
    # See above.
    - leaseMoves: target
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
  variants:
    - name: default
      steps:
        - staticPod: {pod: kube-apiserver, on: controlPlane, for: 90s}
        # The load balancer stops using this API server after at most 11 s.
        - wait: 12s
        - killPods: {share: 50%}
