apiVersion: recoup/v1
kind: Experiment
metadata: {name: workload/kill}
spec:
  hypothesis: Killed pods are replaced within seconds, and their Service keeps responding.
  profile: ha
  baseline: 5s
  workload: {replicas: 6}
  observe: 60s
  milestones:
    - {name: pods replaced, when: replaced}
  assertions:
    # Until kube-proxy updates its routes, requests still go to the addresses of killed pods.
    - gap: {of: workload/service/*, max: 5s}
    - gap: {of: api/write/lb/reused, max: 3s}
  variants:
    - name: one
      steps:
        - killPods: {count: 1}
    - name: half
      steps:
        - killPods: {share: 50%}
