apiVersion: recoup/v1
kind: Experiment
metadata: {name: requests/scheduler}
spec:
  hypothesis: >-
    When the leading scheduler's connection dies, its requests are throttled, its watches expire, or the responses to its
    bindings are lost, new pods are soon scheduled again, without a retry storm.
  profile: ha
  baseline: 5s
  probes:
    scheduling: {enabled: true}
  assertions:
    - gap: {of: workload/service/*, max: 0s}
  variants:
    # client-go closes a dead connection after 45 s. The holder exits sooner if it cannot renew its Lease. Either way,
    # 15 s remain for new watches.
    - name: dead-connection
      steps:
        - requests: {of: kube-scheduler, on: {leaseHolder: kube-scheduler}, connections: dead}
      milestones:
        - {name: pods are scheduled again, when: {stable: schedule}, within: 60s}
      assertions:
        - watchesReturn: {within: 60s}
    # Longer than the renew deadline of 10 s, so another instance takes over: within 24 s, and its caches are full.
    - name: throttled
      steps:
        - requests: {of: kube-scheduler, on: {leaseHolder: kube-scheduler}, answer: 429, for: 20s}
      milestones:
        - {name: pods are scheduled again, when: {stable: schedule}, within: 35s}
      assertions:
        - noRetryStorm: {max: 10/s}
        - noWritesWithoutLease: kube-scheduler
    # Each informer relists after its back-off, which is 1.6 s at first, but up to 60 s if the last two minutes had
    # other faults.
    - name: expired-watch
      steps:
        - requests: {of: kube-scheduler, on: {leaseHolder: kube-scheduler}, watches: expired, for: 10s}
      milestones:
        - {name: pods are scheduled again, when: {stable: schedule}, since: undo, within: 70s}
      assertions:
        - watchesReturn: {within: 70s}
    # The pod is bound. The scheduler assumes that the binding failed, until its watch reports the bound pod.
    - name: lost-answer
      steps:
        - requests: {of: kube-scheduler, match: {resource: pods, subresource: binding}, answer: lost, times: 3}
      assertions:
        # A pod whose binding has failed waits at most 10 s for its next attempt.
        - gap: {of: schedule, max: 12s}
        - noRetryStorm: {max: 10/s}
