# Known bugs of upstream Kubernetes. docs/reference/rules.md describes the fields.
#
# A range without `from` may begin later than the oldest version that runs the canaries. `fixedIn` lists a backport only if
# its version is known, so a range may include a few versions that already have the fix.
apiVersion: recoup/v1
kind: KnownIssues
issues:
  - &readiness-reset
    id: kubernetes#100277
    title: A restarted kubelet reports healthy pods with probes as not ready.
    link: https://github.com/kubernetes/kubernetes/issues/100277
    rule: pods-stay-ready
    symptom: with-probe
    trigger: [{restart: kubelet}]
    within: 30s
    maxDuration: 2m
    versions: {fixedIn: ["1.35"]}
    reproducedBy: [state/kubelet/restart, kubelet/crash-patterns/one]
  - {<<: *readiness-reset, symptom: new-container, reproducedBy: []}

  # The fix in 1.35 does not cover this case (`kubeletRestartGracePeriod`). No separate report is known.
  - &new-container
    id: kubernetes#100277-new-container
    title: A restarted kubelet resets the probes of a container that started in the 10 s before the restart.
    link: https://github.com/kubernetes/kubernetes/issues/100277
    rule: pods-stay-ready
    symptom: new-container
    trigger: [{restart: kubelet}]
    within: 30s
    maxDuration: 2m
    versions: {from: "1.35"}

  - {<<: *new-container, rule: containers-keep-running, within: 5m}

  # The fixes of these two bugs were merged after the release of 1.37.
  - id: kubernetes#141473
    title: A restarted kubelet applies the probe results of a container to its replacement.
    link: https://github.com/kubernetes/kubernetes/issues/141473
    rule: probe-order
    trigger: [{restart: kubelet}, containerRestart]
    within: 1m
    versions: {from: "1.35", fixedIn: ["1.38"]}
  - id: kubernetes#141155
    title: A restarted container counts as started before its startup probe has passed.
    link: https://github.com/kubernetes/kubernetes/issues/141155
    rule: probe-order
    trigger: [containerRestart]
    within: 30s
    versions: {from: "1.35", fixedIn: ["1.38"]}

  - &startup-probe-ignored
    id: kubernetes#142305
    title: A restarted kubelet reports a pod as ready whose startup probe has never passed.
    link: https://github.com/kubernetes/kubernetes/issues/142305
    rule: pods-stay-unready
    symptom: startup-probe-ignored
    trigger: [{restart: kubelet}]
    within: 30s
  - {<<: *startup-probe-ignored, rule: probe-order, symptom: probed-early}

  - id: kubernetes#135795
    title: A restarted kubelet briefly reports a pod as ready whose readiness probe has never passed.
    link: https://github.com/kubernetes/kubernetes/issues/135795
    rule: pods-stay-unready
    symptom: readiness-probe-ignored
    trigger: [{restart: kubelet}]
    within: 30s
    # Three failed probes, 10 s apart, make the pod not ready again.
    maxDuration: 45s
  - &startup-probe-repeated
    id: kubernetes#133579
    title: A restarted kubelet runs startup probes again, and kills a healthy container if its probe fails.
    link: https://github.com/kubernetes/kubernetes/issues/133579
    rule: containers-keep-running
    symptom: startup-probe-repeated
    trigger: [{restart: kubelet}]
    # The container is killed after `failureThreshold` periods of its probe.
    within: 5m
    versions: {fixedIn: ["1.35"]}
    reproducedBy: [state/kubelet/restart, kubelet/crash-patterns/one]
  - {<<: *startup-probe-repeated, symptom: new-container, reproducedBy: []}

  - id: kubernetes#124586
    title: A restarted kubelet fails a running pod whose node has lost a required label.
    link: https://github.com/kubernetes/kubernetes/issues/124586
    rule: node-affinity
    trigger: [{restart: kubelet}]
    within: 1m
    reproducedBy: [state/kubelet/changes-while-down]
  - id: kubernetes#126341
    title: A restarted kubelet admits finished pods again, and fails those that do not fit.
    link: https://github.com/kubernetes/kubernetes/issues/126341
    rule: terminal-phase
    symptom: changed
    trigger: [{restart: kubelet}]
    within: 30s
    versions: {fixedIn: ["1.29.9", "1.30.5", "1.31.1"]}
    reproducedBy: [state/kubelet/restart]
  - id: kubernetes#124397
    title: A restarted kubelet reports its node as not ready once.
    link: https://github.com/kubernetes/kubernetes/issues/124397
    rule: node-stays-ready
    symptom: reported-not-ready
    trigger: [{restart: kubelet}]
    within: 30s
    maxDuration: 20s
    versions: {fixedIn: ["1.31"]}
  - id: kubernetes#136910
    title: After a kubelet restart, a crashed container is never restarted if its pod has a sidecar with a startup probe.
    link: https://github.com/kubernetes/kubernetes/issues/136910
    rule: restart-policy
    symptom: not-restarted-with-sidecar
    trigger: [{restart: kubelet}]
    # The container may crash at any later time.
    within: 24h
    versions: {from: "1.35", fixedIn: ["1.35.4", "1.36"]}
  - id: kubernetes#126650
    title: After a node reboot, a pod is Running while its init containers run again.
    link: https://github.com/kubernetes/kubernetes/issues/126650
    rule: pending-during-init
    trigger: [nodeReboot]
    versions: {fixedIn: ["1.32"]}
    reproducedBy: [state/node/restart]
  # The canaries do not trigger this bug. Before 1.32, 126650 causes the same symptom.
  - id: kubernetes#127793
    title: After a node reboot, a pod with a sidecar is Running while its init containers run again.
    link: https://github.com/kubernetes/kubernetes/issues/127793
    rule: pending-during-init
    symptom: with-sidecar
    trigger: [nodeReboot]
    versions: {from: "1.32", fixedIn: ["1.33"]}
  - id: kubernetes#112733
    title: The pods of a node stay ready if the node goes from Ready=False to Unknown.
    link: https://github.com/kubernetes/kubernetes/issues/112733
    rule: lost-node-pods
    symptom: after-not-ready
    trigger: [{restart: kubelet}]
    within: 0s
    reproducedBy: [state/containerd/second-fault]
  - &eviction-timer
    id: kubernetes#108268
    title: A restarted controller-manager counts tolerationSeconds from the beginning.
    link: https://github.com/kubernetes/kubernetes/issues/108268
    rule: taint-eviction
    symptom: late
    trigger: [{restart: kube-controller-manager}]
    object: Pod recoup-canaries/bare
    # The pod's toleration of 50 s, and a leader election.
    maxDuration: 75s
    reproducedBy: [state/node/second-fault]
  # The default toleration is 5 minutes.
  - {<<: *eviction-timer, object: Pod *, within: 6m, maxDuration: 6m, reproducedBy: []}

  - id: kubernetes#101078
    title: The garbage collector does not start if one kind cannot be listed.
    link: https://github.com/kubernetes/kubernetes/issues/101078
    rule: garbage-collection
    symptom: not-collected
    trigger: [{restart: kube-controller-manager}]
    versions: {fixedIn: ["1.32"]}
    reproducedBy: [state/controller-manager/second-fault]
  - id: kubernetes#130103
    title: A Job controller with a stale cache runs a finished Job again.
    link: https://github.com/kubernetes/kubernetes/issues/130103
    rule: job-pods
    trigger: [{staleCache: kube-controller-manager}]
    versions: {fixedIn: ["1.34"]}
    reproducedBy: [state/controller-manager/delayed-watch]
  # The fix in 1.34 covers only finished Jobs. From 1.36, the controller waits for its cache
  # (StaleControllerConsistencyJob).
  - id: kubernetes#130103-several-completions
    title: A Job controller with a stale cache starts too many pods for a Job with several completions.
    link: https://github.com/kubernetes/kubernetes/issues/130103
    rule: job-pods
    symptom: several-completions
    trigger: [{staleCache: kube-controller-manager}]
    versions: {from: "1.34", fixedIn: ["1.36"]}

  - id: kubernetes#125638
    title: An Endpoints controller with a stale cache leaves an Endpoints object out of sync.
    link: https://github.com/kubernetes/kubernetes/issues/125638
    rule: endpoints
    symptom: endpoints-differ
    trigger: [{staleCache: kube-controller-manager}]
    versions: {fixedIn: ["1.30.3"]}
  - id: kubernetes#139628
    title: kube-proxy keeps the conntrack entries of a UDP Service that has lost its last endpoint.
    link: https://github.com/kubernetes/kubernetes/issues/139628
    rule: conntrack
    symptom: stale-without-endpoints
    versions: {from: "1.32", fixedIn: ["1.37"]}
    reproducedBy: [state/kube-proxy/second-fault]
  - id: kubernetes#126130
    title: kube-proxy keeps the conntrack entries of a UDP Service that lost its last endpoint while kube-proxy was down.
    link: https://github.com/kubernetes/kubernetes/issues/126130
    rule: conntrack
    symptom: stale-without-endpoints
    trigger: [{restart: kube-proxy}]
    within: 15s
    versions: {fixedIn: ["1.32"]}
  - id: kubernetes#122740
    title: A restarted kube-proxy moves established UDP flows to other pods.
    link: https://github.com/kubernetes/kubernetes/issues/122740
    rule: udp-flows
    symptom: moved
    trigger: [{restart: kube-proxy}]
    within: 30s
    versions: {fixedIn: ["1.32"]}
    reproducedBy: [state/kube-proxy/restart]
  - id: kubernetes#141255
    title: The scheduler exits if a pod is recreated on another node while its watch is down.
    link: https://github.com/kubernetes/kubernetes/issues/141255
    rule: components-keep-running
    trigger: [{staleCache: kube-scheduler}, podMoved]
    object: Pod kube-system/kube-scheduler-*
    within: 75s
    reproducedBy: [state/scheduler/expired-watch]
  - id: kubernetes#139991
    title: A scheduler keeps scheduling while it tries to release its Lease, so there can be two leaders for 2 s.
    link: https://github.com/kubernetes/kubernetes/pull/139991
    rule: lease-release
  - id: kubernetes#137308
    title: A scheduler that takes over with a stale cache overcommits a node.
    link: https://github.com/kubernetes/kubernetes/issues/137308
    rule: node-capacity
    trigger: [{staleCache: kube-scheduler}, {restart: kube-scheduler}]
    within: 1m

  - id: kubernetes#118321
    title: A pod with restartPolicy Never stays Pending if its node reboots before its container has started.
    link: https://github.com/kubernetes/kubernetes/issues/118321
    rule: pod-progress
    symptom: never-started
    trigger: [nodeReboot]

  # The report was closed without a fix.
  - id: kubernetes#120862
    title: The garbage collector keeps the dependents of an owner that was recreated while its watch was down.
    link: https://github.com/kubernetes/kubernetes/issues/120862
    rule: garbage-collection
    symptom: owner-recreated
    trigger: [{staleCache: kube-controller-manager}]
    reproducedBy: [state/controller-manager/recreated-owner]

  - id: kubernetes#131917
    title: A Job that is recreated while its controller creates a pod gets no pods.
    link: https://github.com/kubernetes/kubernetes/issues/131917
    rule: job-conditions
    symptom: not-complete
    trigger: [recreated]
    within: 10s
  # The fix retries for only 0.3 s.
  - id: kubernetes#109796
    title: A pod is not marked as Unschedulable if the scheduler's status update fails.
    link: https://github.com/kubernetes/kubernetes/issues/109796
    rule: pod-progress
    symptom: not-scheduled
    object: Pod recoup-canaries/waiting
    trigger: [{requestFault: patch pods/status}]
  # The run without a fault has the wrong count, and a fault may correct it.
  - id: kubernetes#125185
    title: A Job that has exceeded its deadline keeps counting its deleted pods.
    link: https://github.com/kubernetes/kubernetes/issues/125185
    rule: final-state
    symptom: field-differs
    object: Job recoup-canaries/running
    versions: {fixedIn: ["1.31"]}
  - &victim-status
    id: kubernetes#126643
    title: The scheduler overwrites the status of a preempted pod with that of the preemptor.
    link: https://github.com/kubernetes/kubernetes/issues/126643
    rule: containers-keep-running
    object: Pod recoup-canaries/victim
    versions: {fixedIn: ["1.29.9", "1.30.5", "1.31.1"]}
  - {<<: *victim-status, rule: pods-stay-ready}
  # These two pull requests were closed without being merged.
  - id: kubernetes#117417
    title: A PodDisruptionBudget keeps counting a pod whose labels have stopped matching.
    link: https://github.com/kubernetes/kubernetes/pull/117417
    rule: final-state
    symptom: field-differs
    object: PodDisruptionBudget recoup-canaries/backend
    trigger: [{staleCache: kube-controller-manager}]
  - id: kubernetes#80964
    title: A CronJob does not retry the deletion of an old Job until its next run.
    link: https://github.com/kubernetes/kubernetes/pull/80964
    rule: final-state
    symptom: surplus
    object: Job recoup-canaries/yearly-*
    trigger: [{requestFault: delete jobs}]
  - id: kubernetes#128798
    title: A Recreate Deployment is not synced when an old pod ends while a new pod exists, so its old ReplicaSet stays.
    link: https://github.com/kubernetes/kubernetes/issues/128798
    rule: final-state
    symptom: surplus
    object: ReplicaSet recoup-canaries/slow-*
    trigger: [{requestFault: create pods}]
  - id: kubernetes#105543
    title: A restarted kubelet does not stop a removed static pod until it reaches the API.
    link: https://github.com/kubernetes/kubernetes/issues/105543
    rule: kubelet-without-api
    symptom: static-pod-stays
    trigger: [{restart: kubelet}, {staleCache: kubelet}]
    reproducedBy: [state/kubelet/without-api]

  # The remaining bugs have no report of their own, so most link to their source file. docs/internals/track-record.md
  # explains the causes, and names related reports.
  - id: rollout-stall
    title: A rollout stalls after a failed update of its old ReplicaSet.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/deployment/rolling.go
    rule: replicas
    symptom: count-differs
    object: Deployment *
    trigger: [{requestFault: update replicasets}]
    within: 15s
    reproducedBy: [state/controller-manager/failed-write]
  # A variant of kubernetes#128798, which pull request 136639 has resolved. Seen on 1.30.3, 1.33.4 and 1.34.3.
  - id: recreate-stall
    title: A Deployment with the Recreate strategy stays without pods after a failed list of its ReplicaSets.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/deployment/deployment_controller.go
    rule: replicas
    symptom: count-differs
    object: Deployment *
    trigger: [{requestFault: list replicasets}]
    within: 15s
  - &namespace-order
    id: namespace-order-after-error
    title: The details of this finding are withheld until it has been reported privately.
    link: https://kubernetes.io/docs/reference/issues-security/security/
    rule: namespace-order
    symptom: pods-last
    trigger: [{requestFault: deletecollection pods}]
  - {<<: *namespace-order, trigger: [{requestFault: list pods}]}
  - id: static-pod-mounts
    title: After a kubelet restart, the status of a static pod has no volume mounts.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/kubelet/kubelet_pods.go
    rule: final-state
    symptom: field-differs
    object: Pod recoup-canaries/static*
    trigger: [{restart: kubelet}]
    versions: {from: "1.31"}
  # The next three share a cause, which pull request 133565 describes: after a relist, an informer reports a recreated
  # object as an update.
  - id: recreated-quota
    title: A ResourceQuota that is recreated while the controller's watch is down has no status until the next resync.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/resourcequota/resource_quota_controller.go
    rule: final-state
    symptom: field-differs
    object: ResourceQuota *
    trigger: [{staleCache: kube-controller-manager}, recreated]
  - id: recreated-ephemeral-volume
    title: A pod that is recreated while the controller's watch is down gets no PVC for its ephemeral volume.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/volume/ephemeral/controller.go
    rule: pod-progress
    symptom: not-scheduled
    object: Pod recoup-canaries/reader
    trigger: [{staleCache: kube-controller-manager}, recreated]
  - id: recreated-service-account
    title: A ServiceAccount that is recreated while the controller's watch is down keeps the old one's token Secret.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/serviceaccount/tokens_controller.go
    rule: final-state
    symptom: surplus
    object: Secret recoup-canaries/robot
    trigger: [{staleCache: kube-controller-manager}]
  - id: preempted-replacement
    title: A delayed preemption deletes the pod that has replaced its victim.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/scheduler/util/utils.go
    rule: final-state
    symptom: missing
    object: Pod recoup-canaries/victim
    trigger: [recreated]
    reproducedBy: [state/scheduler/replaced-victim]
  - id: finished-job-suspended
    title: A resumed Job keeps the condition Suspended if its pods finish before the controller has updated its status.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/job/job_controller.go
    rule: final-state
    symptom: field-differs
    object: Job recoup-canaries/queued
  # Pull request 91915 fixed another order of the same events.
  - id: recreated-daemonset
    title: A DaemonSet that is recreated during a sync inherits the old one's expectations, and gets no pods.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/daemon/daemon_controller.go
    rule: replicas
    symptom: count-differs
    object: DaemonSet *
    trigger: [recreated, {requestFault: create controllerrevisions}]
  # Anything that delays the garbage collector can trigger these two races.
  - id: lost-revision
    title: A recreated StatefulSet or DaemonSet relies on a ControllerRevision that is then garbage collected.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/history/controller_history.go
    rule: final-state
    symptom: missing
    object: ControllerRevision recoup-canaries/d*
  - id: stale-pvc-stall
    title: A StatefulSet that is scaled up while its old PVC awaits deletion does not create the pod.
    link: https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/statefulset/stateful_set_control.go
    rule: replicas
    symptom: count-differs
    object: StatefulSet recoup-canaries/cache
    reproducedBy: [state/controller-manager/stale-pvc]
