apiVersion: recoup/v1
kind: Experiment
metadata: {name: slo/pod-heal}
spec:
  hypothesis: A deleted pod of a Deployment is replaced by a ready one within 10 s.
  profile: ha
  baseline: 5s
  observe: 30s
  milestones:
    # Twice the Kubernetes SLO for the start of a pod whose image is on its node: the controller must notice the
    # deletion, and the kubelet probe the new pod.
    - {name: pod replaced, when: replaced, within: 10s}
  variants:
    - name: default
      steps:
        - killPods: {count: 1}
