apiVersion: recoup/v1
kind: Experiment
metadata: {name: workload/latency}
spec:
  hypothesis: >-
    When the network delays requests to the echo pods on one worker by 200 ms, these pods keep their share of the
    Service's requests, no request is lost, and connections between other nodes are as fast as before.
  profile: ha
  probes:
    mesh: {enabled: true}
  assertions:
    - gap: {of: workload/service/*, max: 0s}
    # A pod that is not ready gets no requests. Its own kubelet's probes do not leave the node, so they are not late.
    - balance: workload/service/*
    - noReplacementDuringFault: {}
    - mesh: {expect: onlyTarget}
  variants:
    - name: default
      steps:
        # 8080 is the port of the echo pods.
        - slow: {on: workloadNode, ports: [8080], delay: 200ms, for: 40s}
