apiVersion: recoup/v1
kind: Experiment
metadata: {name: kube-proxy/balance}
spec:
  hypothesis: >-
    From every worker, a Service spreads new connections evenly over its pods. With session affinity, all connections from
    a worker reach the same pod; with `internalTrafficPolicy: Local`, they reach only pods on that worker, and with
    `externalTrafficPolicy: Local`, connections to a node port reach only pods on the node that has it.
  profile: ha
  baseline: 5s
  workload: {replicas: 4}
  probes:
    workload: {period: 50ms}
  assertions:
    - balance: workload/service/*
  variants:
    - name: even
      steps:
        # 300 connections from each worker are needed. There are 400, because those of the baseline count as well.
        - wait: 10s
    - name: session-affinity
      workload: {replicas: 4, routing: sessionAffinity}
      steps:
        - wait: 10s
    - name: local
      workload: {replicas: 4, routing: local}
      steps:
        - wait: 10s
    - name: external
      workload: {replicas: 4, routing: external}
      steps:
        - wait: 10s
