apiVersion: recoup/v1
kind: Experiment
metadata: {name: scheduler/lease-expiry}
spec:
  hypothesis: >-
    When the scheduler that holds the lease is killed, terminated or frozen, another one takes over once the lease has
    expired or been released, the old holder does not get the lease back, and running pods keep serving every request.
  profile: ha
  probes:
    workload: {period: 50ms}
    scheduling: {enabled: true}
  observe: 75s
  milestones:
    - {name: new holder, when: {newHolder: kube-scheduler}}
    # After the takeover, the new holder fills its caches.
    - {name: pods are scheduled again, when: {stable: schedule}}
  assertions:
    # The API does not need this component.
    - gap: {of: api/write/lb/reused, max: 3s}
    # Running pods and Service routing do not depend on the control plane, so no request may be lost.
    - gap: {of: workload/service/*, max: 0s}
    - gap: {of: workload/pod/*, max: 0s}
    - oldHolderStaysOut: kube-scheduler
    - oldProcessGone: {}
    # A client that lost its API server reconnects after client-go's back-off of up to a minute.
    - recovers: {of: [dns, in-cluster-api, service-routing], within: 2m, optional: true}
  variants:
    - name: kill
      steps:
        - signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: KILL}
      assertions:
        # Immediately, or after a restart back-off of 10 s or more if it exited recently.
        - comesBack: {within: 60s}
    - name: term
      # Newer versions release the lease on exit (under 1 s), older ones keep it. Both are correct.
      steps:
        - signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: TERM}
      assertions:
        - comesBack: {within: 60s}
    - name: stop
      # Longer than the slowest takeover, so that the resumed holder finds its lease taken.
      steps:
        - signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: STOP, for: 45s}
      milestones:
        - {name: new holder, when: {newHolder: kube-scheduler}, beforeUndo: true}
        - {name: pods are scheduled again, when: {stable: schedule}, beforeUndo: true}
