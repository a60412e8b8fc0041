apiVersion: recoup/v1
kind: Experiment
metadata: {name: apiserver/graceful-restart}
spec:
  hypothesis: >-
    When an API server gets SIGTERM, as in every rollout, its clients move to the others within seconds, and it is back
    within 90 s.
  profile: ha
  stable: 5s
  observe: 90s
  milestones:
    # By default, it stops listening at once, and then waits for a minute for watches that never end.
    - {name: instance back, when: {stable: api/write/@target/reused}, within: 90s}
    # The load balancer leaves it out after three failed checks, 2 s apart.
    - {name: kept connections through the load balancer, when: {stable: api/*/lb/reused}, within: 15s}
  assertions:
    # As in apiserver/instance-loss.
    - gap: {of: api/write/@others/reused, max: 3s}
    - gap: {of: workload/service/*, max: 0s}
    - noLostWrites: {}
  expects:
    # As in apiserver/instance-loss. The kubelet of its node uses it, too, and has 50 s to report.
    - leaseMoves: target
    - nodeNotReady: target
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
  variants:
    - name: default
      steps:
        - signal: {process: kube-apiserver, on: controlPlane, signal: TERM}
