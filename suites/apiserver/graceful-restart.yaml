apiVersion: recoup/v1
kind: Experiment
metadata: {name: apiserver/graceful-restart}
spec:
  hypothesis: >-
    When an API server receives SIGTERM, which happens in every rollout, its clients fail over within seconds, and the
    server is back within 90 s.
  profile: ha
  stable: 5s
  observe: 90s
  milestones:
    # By default, the API server stops listening immediately, and then waits up to a minute for open watches. See
    # `ShutdownDelayDuration` and `ShutdownTimeout` in
    # <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/config.go>.
    - {name: instance back, when: {stable: api/write/@target/reused}, within: 90s}
    # The load balancer removes the server after three failed health checks, 2 s apart.
    - {name: kept connections through the load balancer, when: {stable: api/*/lb/reused}, within: 15s}
  assertions:
    # See apiserver/instance-loss.
    - gap: {of: api/write/@others/reused, max: 3s}
    - gap: {of: workload/service/*, max: 0s}
    - noLostWrites: {}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 2m, optional: true}
  expects:
    # See apiserver/instance-loss. The node's kubelet also uses this API server, and must send a heartbeat within 50 s.
    - leaseMoves: target
    - nodeNotReady: target
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
  variants:
    - name: default
      steps:
        - signal: {process: kube-apiserver, on: controlPlane, signal: TERM}
