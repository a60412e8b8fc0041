apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/leader-loss}
spec:
  hypothesis: >-
    When the raft leader is killed, terminated or frozen, the other members elect a new one within seconds, writes
    continue through their API servers, no acknowledged write is lost, and running pods keep serving every request.
  profile: ha
  probes:
    workload: {period: 50ms}
  # Long enough that new connections through the load balancer also reach the failed server: see etcd/member-loss.
  stable: 5s
  observe: 90s
  milestones:
    # For information only: a terminated leader first transfers its leadership, so writes may never fail.
    - {name: writes fail, when: {fails: api/write/*/reused}, within: none}
    - {name: new leader, when: newLeader}
    # After the election, the API servers' etcd clients notice the new leader. Nothing has to restart.
    - {name: writes through the others, when: {stable: api/write/@others/reused}}
    - {name: new connections through the load balancer, when: {stable: api/read/lb/new}}
    - {name: old leader's node writes again, when: {stable: api/write/@target/reused}}
    # This keep-alive connection may lead to the API server on that node.
    - {name: writes through the load balancer, when: {stable: api/write/lb/reused}}
    - {name: old leader caught up, when: caughtUp}
  assertions:
    # Running pods and Service routing do not depend on the control plane, so no request may be lost.
    - gap: {of: workload/service/*, max: 0s}
    - gap: {of: workload/pod/*, max: 0s}
    - noLostWrites: {}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 2m, optional: true}
  expects:
    # Controller-manager and scheduler use the API server on their own node. If it cannot write for longer than their
    # renew deadline of 10 s, they exit and lose their leases.
    - leaseMoves: target
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
  variants:
    - name: kill
      smoke: true
      steps:
        - signal: {process: etcd, on: raftLeader, signal: KILL}
      assertions:
        - comesBack: {within: 60s}
    # This variant fails with OpenShift's etcd, which waits 27 s at shutdown instead of 7 s.
    - name: term
      # A terminated leader first transfers its leadership, so writes may never fail.
      steps:
        - signal: {process: etcd, on: raftLeader, signal: TERM}
      assertions:
        - comesBack: {within: 60s}
    - name: stop
      # Shorter than the 40 s (keep-alive) after which the API server would close its connection to the member, and much
      # shorter than the two minutes after which the kubelet would kill the member. See `keepaliveTime` in
      # <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/storage/storagebackend/factory/etcd3.go>.
      steps:
        - signal: {process: etcd, on: raftLeader, signal: STOP, for: 20s}
      milestones:
        - {name: new leader, when: newLeader, beforeUndo: true}
        - {name: writes through the others, when: {stable: api/write/@others/reused}, beforeUndo: true}
        - {name: new connections through the load balancer, when: {stable: api/read/lb/new}, beforeUndo: true}
        # Counted from SIGCONT, after which the old leader becomes a follower.
        - {name: old leader's node writes again, when: {stable: api/write/@target/reused}, since: undo}
        - {name: old leader caught up, when: caughtUp, since: undo}
