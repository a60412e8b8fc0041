apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/member-loss}
spec:
  hypothesis: >-
    When an etcd follower is down for half a minute, writes continue through the other API servers, the leader does not
    change, the member returns and catches up by itself, and running pods keep serving every request.
  profile: ha
  probes:
    workload: {period: 50ms}
    # At the default rate, the new pods saturate a host with two cores.
    convergence: {enabled: true, period: 5s}
    scheduling: {enabled: true, period: 5s}
  # Only every third new connection through the load balancer reaches the failed server. With the default of 3 s, there
  # could be none by chance.
  stable: 5s
  observe: 90s
  milestones:
    - {name: member lost, when: {fails: etcd/status/@target}}
    # The API server on the same node fails with its etcd member, and the load balancer must notice.
    - {name: new connections through the load balancer, when: {stable: api/read/lb/new}, beforeUndo: true}
    # Kubelets and controllers use such connections. An API server without etcd responds only to HTTP/2 pings, so
    # unless the load balancer closes them, they hang until the member is back or the liveness probe restarts the server.
    - {name: kept connections through the load balancer, when: {stable: api/*/lb/reused}}
    - {name: member answers, when: {stable: etcd/put/@target}, since: undo}
    - {name: caught up, when: caughtUp, since: undo}
    - {name: its API server writes, when: {stable: api/write/@target/reused}, since: undo}
  assertions:
    # Writes do not need this follower: the other two members are the majority. 3 s allows for a busy host.
    - gap: {of: api/write/@others/reused, max: 3s}
    - succeeds: {of: api/write/@others/reused, after: 1s, share: 0.98}
    # These show a recovery, not a failover: a kubelet or a client on a keep-alive connection may have to wait for the
    # member. failover/control-plane tests the failover.
    - gap: {of: converge, max: 60s}
    - gap: {of: schedule, max: 60s}
    # Running pods and Service routing do not depend on the control plane, so no request may be lost.
    - gap: {of: workload/service/*, max: 0s}
    - gap: {of: workload/pod/*, max: 0s}
    - sameLeader: {}
    - noLostWrites: {}
    # CoreDNS responds from its informer cache.
    - available: {of: [dns], within: 5s, optional: true}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 2m, optional: true}
  expects:
    # Controller-manager and scheduler use the API server on their own node. If it cannot write for longer than their
    # renew deadline of 10 s, they exit and lose their leases.
    # For the defaults, see <https://github.com/kubernetes/component-base/blob/v0.35.0/config/v1alpha1/defaults.go>.
    - leaseMoves: target
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
  variants:
    - name: default
      steps:
        - staticPod: {pod: etcd, on: raftFollower, for: 30s}
