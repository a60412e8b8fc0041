apiVersion: recoup/v1
kind: Experiment
metadata: {name: scheduler/frozen}
spec:
  hypothesis: When the scheduler that holds the lease is frozen, another one takes over, and pods get nodes again.
  profile: ha
  probes:
    scheduling: {enabled: true}
  observe: 90s
  variants:
    - name: default
      steps:
        - signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: STOP, for: 40s}
      milestones:
        - {name: new holder, when: {newHolder: kube-scheduler}}
        - {name: pods get nodes, when: {stable: schedule}, within: 40s}
