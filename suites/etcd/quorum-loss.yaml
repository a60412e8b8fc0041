apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/quorum-loss}
spec:
  hypothesis: >-
    Without a majority of etcd members, every write fails, but running pods keep serving and the kubelet restarts a
    killed container; when the members return, quorum, API and controllers recover.
  profile: ha
  observe: 150s
  milestones:
    - {name: no leader, when: noLeader}
    # Killed 10 s after the fault. The kubelet does not need the API to restart a container.
    - {name: killed container serves again, when: {stable: workload/pod/@target}, beforeUndo: true}
    - {name: quorum back, when: {stable: etcd/put/*}, since: undo}
    - {name: writes back, when: {stable: api/write/*/reused}, since: undo}
    # Kubelets and controllers use such connections. They work again when their API server has its etcd member back.
    - {name: kept connections through the load balancer, when: {stable: api/*/lb/reused}, since: undo}
    - {name: pod's deletion granted, when: deleted, since: undo}
    - {name: deleted pod replaced, when: replaced, since: undo}
    # For information only: some versions of the API server drop the watch cache when its watch on etcd ends, so that
    # cached reads fail too.
    - {name: cached reads fail, when: {fails: api/cached/*/reused}, within: none}
    - {name: writes fail, when: {fails: api/write/*/reused}, within: none}
  assertions:
    - fails: {of: api/write/*/reused, after: 2s, share: 0.99}
    - fails: {of: etcd/put/*, after: 2s, share: 0.99}
    - fails: {of: api/read/*/reused, after: 2s, share: 0.99}
    # The pod whose container is not killed. A share, not a `gap`, because this pod may be deleted after the members
    # return.
    - succeeds: {of: workload/pod/@others, share: 0.99}
    # Without the API, the killed container's address stays in the routes: every other request fails for a second or
    # two. A pod that is deleted afterwards stays in the routes until kube-proxy has reconnected.
    - gap: {of: workload/service/*, max: 5s, partial: 90s}
    - noReplacementDuringFault: {}
    - noLostWrites: {}
    # CoreDNS responds from its informer cache.
    - available: {of: [dns], within: 5s, optional: true}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 4m, optional: true}
  expects:
    # The remaining member steps down. Once there is a majority again, it or another member is elected.
    - leaderMoves: others
    # Leases cannot be renewed during the fault, so their holders exit after the renew deadline of 10 s.
    - leaseMoves: any
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: any}
    # Without etcd, API servers fail their liveness probes. After eight failures, 10 s apart, the kubelet kills them:
    # some are killed while the members return.
    - containerRestarts: {of: [kube-apiserver], on: any}
  variants:
    - name: default
      steps:
        # Shorter than the 80 s (8 checks, 10 s apart) after which the kubelets would restart the API servers as well.
        - staticPod: {pod: etcd, on: raftFollower, count: majority, for: 45s}
        - wait: 10s
        - killContainer: {on: workloadNode}
        # Requested while no write succeeds, and repeated until the API accepts it.
        - deletePods: {within: 180s}
