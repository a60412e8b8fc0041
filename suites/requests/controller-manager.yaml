apiVersion: recoup/v1
kind: Experiment
metadata: {name: requests/controller-manager}
spec:
  hypothesis: >-
    When the leading controller-manager's connection dies, its requests are throttled, its watches expire, or the responses
    to its pod creations are lost, Deployments soon converge again, without a retry storm.
  profile: ha
  baseline: 5s
  probes:
    convergence: {enabled: true}
  assertions:
    # Running pods and Service routing do not depend on the control plane, so no request may be lost.
    - gap: {of: workload/service/*, max: 0s}
  variants:
    # client-go pings after 30 s without a frame, and closes the connection 15 s later. The holder exits sooner if it
    # cannot renew its Lease. Either way, 15 s remain for new watches.
    # See `readIdleTimeoutSeconds` in <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/net/http.go>.
    - name: dead-connection
      steps:
        - requests: {of: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, connections: dead}
      milestones:
        - {name: a change converges again, when: {stable: converge}, within: 60s}
      assertions:
        - watchesReturn: {within: 60s}
    # Longer than the renew deadline of 10 s, so another instance takes over: within 24 s, and 20 s to start its
    # controllers.
    - name: throttled
      steps:
        - requests: {of: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, answer: 429, for: 20s}
      milestones:
        - {name: a change converges again, when: {stable: converge}, within: 45s}
      assertions:
        # Retry-After is 1 s, and several workers may send the same kind of request.
        - noRetryStorm: {max: 10/s}
        - noWritesWithoutLease: kube-controller-manager
    # Each informer relists after its back-off, which is 1.6 s at first, but up to 60 s if the last two minutes had
    # other faults. Each controller sends at most 20 requests a second.
    - name: expired-watch
      steps:
        - requests: {of: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, watches: expired, for: 10s}
      milestones:
        - {name: a change converges again, when: {stable: converge}, since: undo, within: 80s}
      assertions:
        - watchesReturn: {within: 80s}
    # The ReplicaSet controller retries within milliseconds, and deletes a pod that it has created twice.
    - name: lost-answer
      steps:
        - requests: {of: kube-controller-manager, match: {verb: create, resource: pods}, answer: lost, times: 3}
      assertions:
        - gap: {of: converge, max: 15s}
        - noRetryStorm: {max: 10/s}
