apiVersion: recoup/v1
kind: Experiment
metadata: {name: certificates/expiry}
spec:
  hypothesis: >-
    An expired certificate on one control plane node affects only its component: new connections to the API server fail,
    the kubelet's node becomes NotReady, or the restarted etcd member is rejected by its peers. The rest of the cluster
    keeps working, and the component recovers soon after the valid certificate is restored.
  profile: ha
  stable: 5s
  observe: 90s
  assertions:
    - gap: {of: workload/service/*, max: 3s}
  variants:
    - name: apiserver
      steps:
        # Old API servers read the file every minute, so the fault takes effect for at least half a minute.
        - expireCertificate: {of: kube-apiserver, on: controlPlane, for: 90s}
      milestones:
        - {name: new connections refused, when: {fails: api/read/@target/new}}
        # kind's load balancers do not check the certificate, and keep using this API server: every third new connection
        # fails.
        - {name: new connections through the load balancer refused, when: {fails: api/read/lb/new}}
        # The API server reloads the certificate immediately or, in old versions, within a minute.
        - {name: new connections accepted, when: {stable: api/read/@target/new}, since: undo, within: 75s}
      assertions:
        - gap: {of: api/write/*/reused, max: 3s}
        - sameLeader: {}
      expects:
        # Controller-manager, scheduler and (from Kubernetes 1.33 on) the kubelet use the API server on their own node. If
        # one of them loses its connection, it cannot open another one.
        - nodeNotReady: target
        - leaseMoves: target
        - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
    - name: kubelet
      steps:
        # The node is not ready after at most 60 s.
        - expireCertificate: {of: kubelet, on: controlPlane, for: 75s}
      milestones:
        - {name: node not ready, when: notReady}
        - {name: node ready, when: ready, since: undo}
      assertions:
        - gap: {of: api/write/*/reused, max: 3s}
        - sameLeader: {}
    - name: etcd
      steps:
        # See etcd/member-loss. After 80 s without etcd, the kubelet would restart the API server.
        - expireCertificate: {of: etcd, on: raftFollower, for: 30s}
      milestones:
        - {name: member answers, when: {stable: etcd/put/@target}, since: undo}
        - {name: caught up, when: caughtUp, since: undo}
        - {name: its API server writes, when: {stable: api/write/@target/reused}, since: undo}
      assertions:
        # An election takes up to 2 s. Up to etcd 3.4, a member that had no leader forces one or more when it is back.
        - gap: {of: api/write/@others/reused, max: 10s}
        - noLostWrites: {}
      expects:
        # See the elections above.
        - leaderMoves: others
        # See etcd/member-loss.
        - leaseMoves: target
        - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
