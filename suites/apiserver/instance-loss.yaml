apiVersion: recoup/v1
kind: Experiment
metadata: {name: apiserver/instance-loss}
spec:
  hypothesis: >-
    When one of three API servers is killed or frozen, the others are not affected, the load balancer stops sending new
    connections to it within seconds, and running pods keep serving every request.
  profile: ha
  probes:
    workload: {period: 50ms}
  # Long enough that new connections through the load balancer also reach the failed server: see etcd/member-loss.
  stable: 5s
  observe: 75s
  milestones:
    - {name: instance lost, when: {fails: api/*/@target/reused}}
    - {name: new connections through the load balancer, when: {stable: api/read/lb/new}}
    - {name: kept connections through the load balancer, when: {stable: api/*/lb/reused}}
    - {name: instance back, when: {stable: api/write/@target/reused}}
  assertions:
    # The other API servers share only etcd with the target. 3 s allows for a busy host.
    - gap: {of: api/write/@others/reused, max: 3s}
    # Running pods and Service routing do not depend on the control plane, so no request may be lost.
    - gap: {of: workload/service/*, max: 0s}
    - gap: {of: workload/pod/*, max: 0s}
    - sameLeader: {}
    - noLostWrites: {}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 2m, optional: true}
  expects:
    # Controller-manager and scheduler use the API server on their own node. If it cannot write for longer than their
    # renew deadline of 10 s, they exit and lose their leases. A killed API server is usually back after 4 to 6 s, on a
    # busy host after 12 s or more.
    - leaseMoves: target
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
  variants:
    - name: kill
      steps:
        - signal: {process: kube-apiserver, on: controlPlane, signal: KILL}
      assertions:
        - comesBack: {within: 60s}
    - name: stop
      # Long enough that clients close a keep-alive connection before the server resumes (30 s of silence, then 15 s for
      # a ping). See `readIdleTimeoutSeconds` in
      # <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/net/http.go>. The eighth liveness probe may
      # fail while the server resumes, and the kubelet then restarts it.
      steps:
        - signal: {process: kube-apiserver, on: controlPlane, signal: STOP, for: 75s}
      assertions:
        - available: {of: [api, in-cluster-api, controllers, scheduler, service-routing, dns], within: 65s, optional: true}
      milestones:
        - {name: new connections through the load balancer, when: {stable: api/read/lb/new}, beforeUndo: true}
        - {name: kept connections through the load balancer, when: {stable: api/*/lb/reused}, beforeUndo: true}
        - {name: instance back, when: {stable: api/write/@target/reused}, since: undo}
        # Responses that the freeze held back arrive all at once. 15 s allows for a busy host.
        - {name: undisturbed after its return, when: {stable: api/*/lb/reused}, since: undo, within: 15s}
