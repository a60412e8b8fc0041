apiVersion: recoup/v1
kind: Experiment
metadata: {name: controller-manager/lease-tuning}
spec:
  hypothesis: >-
    When the controller-manager that holds the lease is killed, another one takes over within the time predicted from
    the lease settings: sooner with short leases, which need more renewals, and later with long ones.
  profile: ha
  probes:
    convergence: {enabled: true}
    # Reports show the number of Lease writes. No assertion needs metrics, so by default the baseline scrapes them once.
    metrics: {enabled: true}
  # Long enough for three scrapes that span 10 s. Nodes renew their Leases every 10 s, so a shorter span could miss
  # their writes.
  baseline: 15s
  observe: 75s
  milestones:
    - {name: new holder, when: {newHolder: kube-controller-manager}}
    # After the takeover, the new holder fills its caches and starts its controllers.
    - {name: a change converges again, when: {stable: converge}}
  assertions:
    # The API does not need this component.
    - gap: {of: api/write/lb/reused, max: 3s}
    # Running pods and Service routing do not depend on the control plane.
    - gap: {of: workload/service/*, max: 1s}
    - gap: {of: workload/pod/*, max: 1s}
    - oldHolderStaysOut: kube-controller-manager
    - oldProcessGone: {}
    - comesBack: {within: 60s}
  variants:
    # A renewal every second.
    - name: short
      flags:
        kube-controller-manager:
          leader-elect-lease-duration: 5s
          leader-elect-renew-deadline: 3s
          leader-elect-retry-period: 1s
      steps:
        - signal: {process: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, signal: KILL}
    # The cluster's own settings: by default, a lease of 15 s and a renewal every two seconds.
    # For the defaults, see <https://github.com/kubernetes/component-base/blob/v0.35.0/config/v1alpha1/defaults.go>.
    - name: usual
      steps:
        - signal: {process: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, signal: KILL}
    # A renewal every ten seconds.
    - name: long
      flags:
        kube-controller-manager:
          leader-elect-lease-duration: 60s
          leader-elect-renew-deadline: 40s
          leader-elect-retry-period: 10s
      steps:
        - signal: {process: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, signal: KILL}
