apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/restore}
spec:
  hypothesis: >-
    After etcd is restored from a snapshot, exactly the writes after the snapshot are lost, the API accepts writes within
    two minutes, and every worker routes new Services and starts new pods again, although nothing on it was restarted.
  profile: ha
  streams:
    routes: {create: service}
    starts: {create: pod}
  baseline: 15s
  stable: 5s
  observe: 150s
  milestones:
    # Times count from the stop of the API servers. A kubelet finds a manifest within 20 s, and an API server that starts
    # before its member exits after 20 s and is started again after its back-off.
    - {name: first write, when: {succeeds: api/write/lb/reused}, within: 120s}
    # client-go retries after up to a minute. New endpoints also need a controller-manager that holds the lease again.
    - {name: every worker routes a new Service, when: {stable: routes/*}, within: 150s}
    - {name: every worker starts a new pod, when: {stable: starts/*}, within: 150s}
  assertions:
    - noLostWrites: {}
    # Running pods and Service routing do not depend on the control plane, so no request may be lost.
    - gap: {of: workload/service/*, max: 0s}
  expects:
    # Leases cannot be renewed without the API, so their holders exit after the renew deadline of 10 s.
    - leaseMoves: any
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: any}
  variants:
    - name: safe
      steps: [{restoreEtcd: {bumpRevision: true}}]
    # The revision goes back by 1000 or more. Until it catches up, kubelets and kube-proxies receive no watch events.
    - name: unsafe
      steps: [{restoreEtcd: {bumpRevision: false}}]
