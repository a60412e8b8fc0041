apiVersion: recoup/v1
kind: Experiment
metadata: {name: requests/coredns}
spec:
  hypothesis: >-
    When CoreDNS's connections to the API server die, its requests are throttled, or its watches expire, names keep
    resolving, and CoreDNS soon watches Services again.
  profile: ha
  baseline: 5s
  streams:
    names: {dns: workload.recoup.svc.cluster.local}
  assertions:
    # CoreDNS responds from its informer cache. 2 s allows for a lost datagram, which is not sent again.
    - gap: {of: names, max: 2s}
  variants:
    # client-go pings after 30 s without a frame, and closes the connection 15 s later. An informer's back-off may
    # add 60 s.
    # See `readIdleTimeoutSeconds` in <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/net/http.go>.
    - name: dead-connection
      steps:
        - requests: {of: coredns, connections: dead}
      assertions:
        - watchesReturn: {within: 115s}
    # An informer's back-off doubles from 0.8 s to 30 s, plus up to 100 % jitter. See `NewReflectorWithOptions` in
    # <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/cache/reflector.go>.
    - name: throttled
      steps:
        - requests: {of: coredns, answer: 429, for: 20s}
        - requests: {of: coredns, watches: cut}
      assertions:
        - watchesReturn: {within: 70s}
        - noRetryStorm: {max: 10/s}
    # Each informer relists after its back-off, which is 1.6 s at first, but up to 60 s if the last two minutes had
    # other faults.
    - name: expired-watch
      steps:
        - requests: {of: coredns, watches: expired, for: 10s}
      assertions:
        - watchesReturn: {within: 70s}
