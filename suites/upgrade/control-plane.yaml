apiVersion: recoup/v1
kind: Experiment
metadata: {name: upgrade/control-plane}
spec:
  hypothesis: >-
    While kubeadm upgrades the cluster, no client of the load balancer waits for more than 15 s, on a new connection or
    on a keep-alive one, no write is lost, and the echo pods keep serving.
  profile: ha
  # The upgrade takes a quarter of an hour, and needs the CPU time.
  probes:
    api: {period: 500ms}
    etcd: {period: 1s}
    workload: {period: 200ms}
    metrics: {enabled: false}
  baseline: 15s
  stable: 5s
  observe: 60s
  assertions:
    # The load balancer removes a server within 6 s, and etcd elects a leader within a few more seconds. A controller
    # loses its Lease if its keep-alive connection hangs for longer than the lease duration of 15 s.
    - gap: {of: api/*/lb/reused, max: 15s}
    - gap: {of: api/read/lb/new, max: 15s}
    # A kubelet that restarts may report its pods as not ready until it has probed them.
    - gap: {of: workload/service/*, max: 5s}
    - gap: {of: workload/pod/*, max: 0s}
    - noLostWrites: {}
  variants:
    - name: safe
      steps: [{upgrade: {graceful: true}}]
    # kubeadm restarts etcd first. Connections to the API server on that node stay open, but receive no responses.
    - name: unsafe
      steps: [{upgrade: {graceful: false}}]
