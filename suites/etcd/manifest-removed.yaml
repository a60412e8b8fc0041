apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/manifest-removed}
spec:
  hypothesis: >-
    When an administrator moves the manifest of one etcd member aside and puts it back half a minute later, writes continue
    through the other API servers, the leader does not change, the member returns and catches up by itself, and running
    pods keep serving every request.
  profile: ha
  probes:
    workload: {period: 50ms}
    convergence: {enabled: true}
  stable: 5s
  observe: 120s
  milestones:
    - {name: member lost, when: {fails: etcd/status/@target}}
    - {name: new connections through the load balancer, when: {stable: api/read/lb/new}, beforeUndo: true}
    # From Kubernetes 1.33 on, the kubelet deletes the mirror pod through the API server on its own node. That server
    # has lost its etcd member, so each attempt takes 34 s, and the kubelet notices the restored manifest only
    # afterwards.
    - {name: member answers, when: {stable: etcd/put/@target}, since: undo}
    - {name: caught up, when: caughtUp, since: undo}
    - {name: its API server writes, when: {stable: api/write/@target/reused}, since: undo}
    # Connections to that API server fail for as long, unless the load balancer closes them or the server restarts.
    - {name: kept connections through the load balancer, when: {stable: api/*/lb/reused}}
  assertions:
    - gap: {of: api/write/@others/reused, max: 3s}
    - succeeds: {of: api/write/@others/reused, after: 1s, share: 0.98}
    - gap: {of: workload/service/*, max: 0s}
    - gap: {of: workload/pod/*, max: 0s}
    - sameLeader: {}
    - noLostWrites: {}
    # CoreDNS responds from its informer cache.
    - available: {of: [dns], within: 5s, optional: true}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 4m, optional: true}
  expects:
    # Like etcd/member-loss, but for longer: kubelets connected to this API server cannot report until it has its etcd
    # member again.
    - leaseMoves: target
    - nodeNotReady: any
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler, kube-apiserver], on: target}
  variants:
    - name: default
      steps:
        - manifestRemoved: {pod: etcd, on: raftFollower, for: 30s}
