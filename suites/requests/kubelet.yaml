apiVersion: recoup/v1
kind: Experiment
metadata: {name: requests/kubelet}
spec:
  hypothesis: >-
    When a kubelet's connection to the API server dies, its requests are throttled, or its watches expire, its pods keep
    serving, and the kubelet soon reopens its watches.
  profile: ha
  assertions:
    - gap: {of: workload/pod/*, max: 0s}
  # A kubelet closes the watches of ConfigMaps and Secrets that no pod needs, so only its other watches must reopen.
  variants:
    # client-go closes a dead connection after 45 s, which may be too late for the node's grace period of 50 s. An
    # informer's back-off may add 60 s. See `NodeMonitorGracePeriod` in
    # <https://github.com/kubernetes/kubernetes/blob/master/pkg/controller/nodelifecycle/config/v1alpha1/defaults.go>.
    - name: dead-connection
      steps:
        - requests: {of: kubelet, on: workloadNode, connections: dead}
      assertions:
        - watchesReturn: {within: 115s, match: {resource: [pods, nodes, services]}}
    # An informer's back-off doubles from 0.8 s to 30 s, plus up to 100 % jitter. See `NewReflectorWithOptions` in
    # <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/cache/reflector.go>.
    - name: throttled
      steps:
        - requests: {of: kubelet, on: workloadNode, answer: 429, for: 20s}
        - requests: {of: kubelet, on: {sameAs: 1}, watches: cut}
      assertions:
        - watchesReturn: {within: 70s, match: {resource: [pods, nodes, services]}}
        - noRetryStorm: {max: 10/s}
    # Each informer relists after its back-off, which is 1.6 s at first, but up to 60 s if the last two minutes had
    # other faults.
    - name: expired-watch
      steps:
        - requests: {of: kubelet, on: workloadNode, watches: expired, for: 10s}
      assertions:
        - watchesReturn: {within: 70s, match: {resource: [pods, nodes, services]}}
