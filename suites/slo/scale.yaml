apiVersion: recoup/v1
kind: Experiment
metadata: {name: slo/scale}
spec:
  hypothesis: A Deployment that is scaled from two to six pods has them ready within 20 s, and its Service keeps responding.
  profile: ha
  baseline: 5s
  observe: 40s
  streams:
    scaled: {pods: {namespace: recoup, deployment: workload, atLeast: 6}, failsAtFirst: true}
  milestones:
    # The Kubernetes SLO of 5 s for each of four pods, if a kubelet starts one after the other.
    - {name: pods ready, when: {succeeds: scaled}, within: 20s}
  assertions:
    # New endpoints disturb no request. 3 s allows for a busy host.
    - gap: {of: workload/service/*, max: 3s}
  variants:
    - name: default
      steps:
        - scale: {object: recoup/deployment/workload, replicas: 6}
