apiVersion: recoup/v1
kind: Experiment
metadata: {name: scheduler/frozen}
spec:
  hypothesis: When the scheduler that holds the lease is frozen, another one takes over, and pods get nodes again.
  profile: ha
  probes:
    scheduling: {enabled: true}
  observe: 90s
  assertions:
    # `gap` limits the longest outage, and `succeeds` the sum of many short ones.
    - gap: {of: workload/service/*, max: 5s}
    - succeeds: {of: workload/service/*, share: 0.9}
  variants:
    - name: default
      steps:
        - signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: STOP, for: 40s}
      milestones:
        - {name: new holder, when: {newHolder: kube-scheduler}}
        - {name: pods get nodes, when: {stable: schedule}, within: 40s}
