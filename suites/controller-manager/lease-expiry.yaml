apiVersion: recoup/v1
kind: Experiment
metadata: {name: controller-manager/lease-expiry}
spec:
  hypothesis: >-
    When the controller-manager that holds the lease is killed, terminated or frozen, another one takes over once the
    lease has expired, the old holder does not get the lease back, and running pods keep serving every request.
  profile: ha
  probes:
    workload: {period: 50ms}
    convergence: {enabled: true}
  observe: 75s
  milestones:
    - {name: new holder, when: {newHolder: kube-controller-manager}}
    # After the takeover, the new holder fills its caches and starts its controllers.
    - {name: a change converges again, when: {stable: converge}}
  assertions:
    # The API does not need this component.
    - gap: {of: api/write/lb/reused, max: 3s}
    # Running pods and Service routing do not depend on the control plane, so no request may be lost.
    - gap: {of: workload/service/*, max: 0s}
    - gap: {of: workload/pod/*, max: 0s}
    - oldHolderStaysOut: kube-controller-manager
    - oldProcessGone: {}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 2m, optional: true}
  variants:
    - name: kill
      smoke: true
      steps:
        - signal: {process: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, signal: KILL}
      assertions:
        # Immediately, or after a restart back-off of 10 s or more if it exited recently.
        - comesBack: {within: 60s}
    - name: term
      # Kubernetes 1.20 to 1.36 keeps the lease on exit, so the takeover is no faster than after a kill. This is not
      # guaranteed.
      steps:
        - signal: {process: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, signal: TERM}
      assertions:
        - comesBack: {within: 60s}
    - name: stop
      # Longer than the slowest takeover, so that the resumed holder finds its lease taken. Shorter than the
      # node monitor's grace period of 50 s, after which the resumed holder would mark all pods as not ready.
      steps:
        - signal: {process: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, signal: STOP, for: 40s}
      milestones:
        - {name: new holder, when: {newHolder: kube-controller-manager}, beforeUndo: true}
      expects:
        # The resumed instance has stale node states. Until it notices that it has lost the lease, it may mark a node
        # as unknown; the new holder corrects that within seconds.
        - nodeNotReady: any
