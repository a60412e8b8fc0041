apiVersion: recoup/v1
kind: Experiment
metadata: {name: dns/api-outage}
spec:
  hypothesis: While all API servers are down, the names of Services resolve from every worker.
  profile: ha
  streams:
    names: {dns: workload.recoup.svc.cluster.local}
  observe: 90s
  milestones:
    # A restart of a static pod (see apiserver/instance-loss) on all control plane nodes at once.
    - {name: API back, when: {stable: api/write/lb/reused}, since: undo, within: 60s}
    - {name: names resolve again, when: {stable: names}, since: undo, within: none}
  assertions:
    # CoreDNS responds from its informer cache. 2 s allows for a lost datagram, which is not sent again.
    - gap: {of: names, max: 2s}
    - gap: {of: workload/service/*, max: 0s}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 4m, optional: true}
  expects:
    # Leases cannot be renewed without the API, so their holders exit after the renew deadline of 10 s.
    - leaseMoves: any
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: any}
  variants:
    # Longer than the 30 s for which kubeadm's CoreDNS may cache a record.
    - name: safe
      steps:
        - staticPod: {pod: kube-apiserver, on: controlPlanes, for: 35s}
    # A CoreDNS that starts without the API knows no Service.
    - name: unsafe
      steps:
        - staticPod: {pod: kube-apiserver, on: controlPlanes, for: 35s}
        - wait: 5s
        - killPods: {of: {namespace: kube-system, labels: {k8s-app: kube-dns}}, share: 100%, signal: KILL}
