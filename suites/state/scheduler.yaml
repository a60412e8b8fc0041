apiVersion: recoup/v1
kind: Experiment
metadata: {name: state/scheduler}
spec:
  hypothesis: >-
    When the scheduler restarts or has a stale cache, it binds every pod once, and only to a node that has room for
    it.
  profile: ha
  baseline: 4s
  probes:
    metrics: {enabled: false}
  canaries: [pod, deployment]
  variants:
    - name: restart
      steps:
        - change: [deployment/roll-out, pod/compete]
        - signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: TERM}
    - name: changes-while-down
      steps:
        - staticPod: {pod: kube-scheduler, on: controlPlanes, for: 10s}
        - change: [deployment/scale-up, pod/compete, pod/move]
    # Another instance takes over before it has seen the last bindings of the old leader.
    - name: second-fault
      steps:
        - requests: {of: kube-scheduler, match: {resource: pods}, watches: {late: 12s}, for: 25s}
        - change: [pod/compete, deployment/scale-up]
        - wait: 13s
        - signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: TERM}
    - name: delayed-watch
      steps:
        - requests: {of: kube-scheduler, watches: {late: 3s}, for: 8s}
        - change: [deployment/scale-up, pod/compete, pod/move]
    - name: expired-watch
      steps:
        - requests: {of: kube-scheduler, watches: expired, for: 8s}
        - change: [deployment/scale-up, pod/compete, pod/move]
    # While the deletion of a preemption's victim is delayed, a pod that is no valid victim takes over its name.
    - name: replaced-victim
      canaries: [preemption]
      steps:
        - requests:
            of: kube-scheduler
            match: {verb: delete, resource: pods, subresource: "", namespace: recoup-canaries}
            within: 30s
            delay: 8s
        - change: [preemption/preempt]
        - wait: 4s
        - change: [preemption/replace]
      finalState:
        Pod/victim: {count: 1}
