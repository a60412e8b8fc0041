apiVersion: recoup/v1
kind: Experiment
metadata: {name: kube-proxy/draining}
spec:
  hypothesis: >-
    When a pod fails its readiness probe or is being deleted, the Service soon stops sending it new connections,
    although it still responds.
  profile: ha
  baseline: 5s
  workload: {replicas: 4}
  observe: 30s
  assertions:
    # The API shows the pod as not ready or terminating. Controller-manager and kube-proxy follow within a second or
    # two.
    - drained: {of: workload/service/*, within: 5s}
  variants:
    - name: default
      steps:
        - unready: {on: workloadNode, for: 30s}
        # A pod on another node.
        - deletePods: {count: 1, within: 10s, grace: 20s}
