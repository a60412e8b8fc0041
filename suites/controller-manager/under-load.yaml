apiVersion: recoup/v1
kind: Experiment
metadata: {name: controller-manager/under-load}
spec:
  hypothesis: >-
    When the controller-manager that holds the lease is killed while the API servers are busy, another one takes over as
    quickly as on an idle cluster, and no acknowledged write is lost.
  profile: ha
  probes:
    # At the default rate, the new pods and the load saturate a host with two cores.
    convergence: {enabled: true, period: 4s}
  observe: 75s
  milestones:
    # The lease expires after a fixed time, whatever the load, so the prediction for an idle cluster applies.
    - {name: new holder, when: {newHolder: kube-controller-manager}}
    # The new holder fills its caches through busy API servers, and no setting determines how long that takes. The
    # budget is about twice the longest takeover (24 s).
    - {name: a change converges again, when: {stable: converge}, within: 50s}
  assertions:
    - oldHolderStaysOut: kube-controller-manager
    - oldProcessGone: {}
    - sameHolder: kube-scheduler
    - noLostWrites: {}
    - comesBack: {within: 60s}
  variants:
    - name: default
      steps:
        - load:
            mix: {get: 8, list: 2, watch: 2, create: 3, update: 4, delete: 3}
            rate: 100/s
            # Lasts until the second milestone's budget ends.
            for: 60s
        - wait: 10s
        - signal: {process: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, signal: KILL}
