apiVersion: recoup/v1
kind: Experiment
metadata: {name: requests/kubelet}
spec:
  hypothesis: >-
    When a worker's kubelet has a dead connection, is throttled or finds its watches expired, its pods go on serving, and
    it soon watches them again.
  profile: ha
  assertions:
    - gap: {of: workload/pod/*, max: 0s}
  # A kubelet ends the watches of ConfigMaps and Secrets that no pod needs, so only the others must return.
  variants:
    # client-go gives a dead connection up after 45 s, which may be too late for the node's grace period of 50 s. An
    # informer's back-off may add 60 s.
    - name: dead-connection
      steps:
        - requests: {of: kubelet, on: workloadNode, connections: dead}
      assertions:
        - watchesReturn: {within: 115s, match: {resource: [pods, nodes, services]}}
    # An informer's back-off doubles from 0.8 s to 30 s, with up to as much again as jitter.
    - name: throttled
      steps:
        - requests: {of: kubelet, on: workloadNode, answer: 429, for: 20s}
        - requests: {of: kubelet, on: {sameAs: 1}, watches: cut}
      assertions:
        - watchesReturn: {within: 70s, match: {resource: [pods, nodes, services]}}
        - noRetryStorm: {max: 10/s}
    # Each informer lists again after its back-off. That is 1.6 s at first, but up to 60 s if the last two minutes had
    # other faults.
    - name: expired-watch
      steps:
        - requests: {of: kubelet, on: workloadNode, watches: expired, for: 10s}
      assertions:
        - watchesReturn: {within: 70s, match: {resource: [pods, nodes, services]}}
