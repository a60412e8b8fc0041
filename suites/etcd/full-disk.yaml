apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/full-disk}
spec:
  hypothesis: >-
    When etcd's space quota is used up, reads continue and every write is rejected; after deletion, compaction,
    defragmentation and disarming the alarm, writes succeed again, and no acknowledged write is lost.
  profile: ha
  # 256 MiB is full within half a minute; the default of 2 GiB would take minutes. Clusters created by recoup always
  # have this quota; others get it for the experiment.
  flags:
    etcd: {quota-backend-bytes: "268435456"}
  observe: 90s
  milestones:
    # The full member rejects writes and raises an alarm, which makes the other members reject them too.
    # See <https://etcd.io/docs/v3.5/op-guide/maintenance/#space-quota>.
    - {name: writes fail, when: {fails: api/write/*/reused}, within: 5s}
    # Nothing has to restart: once the alarm is disarmed, the next write succeeds. 10 s allows for a busy host.
    - {name: members take writes, when: {stable: etcd/put/*}, since: undo, within: 10s}
    - {name: writes back, when: {stable: api/write/*/reused}, since: undo, within: 10s}
  assertions:
    - fails: {of: api/write/*/reused, after: 2s, share: 0.99}
    - fails: {of: etcd/put/*, after: 2s, share: 0.99}
    - succeeds: {of: api/read/*/reused, after: 2s, share: 0.98}
    - succeeds: {of: api/cached/*/reused, after: 2s, share: 0.98}
    # Running pods and Service routing do not depend on the control plane.
    - gap: {of: workload/service/*, max: 1s}
    - gap: {of: workload/pod/*, max: 1s}
    - noLostWrites: {}
    # CoreDNS responds from its informer cache.
    - available: {of: [dns], within: 5s, optional: true}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 2m, optional: true}
  expects:
    # Leases cannot be renewed during the fault, so their holders exit after the renew deadline of 10 s.
    - leaseMoves: any
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: any}
  variants:
    - name: default
      steps:
        # Shorter than the grace period after which nodes become NotReady, because kubelets cannot renew their leases.
        - fillEtcd: {on: raftLeader, for: 20s}
