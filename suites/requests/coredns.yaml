apiVersion: recoup/v1
kind: Experiment
metadata: {name: requests/coredns}
spec:
  hypothesis: >-
    When the cluster's DNS has dead connections, is throttled or finds its watches expired, names resolve throughout, and
    it soon watches Services again.
  profile: ha
  streams:
    names: {dns: workload.recoup.svc.cluster.local}
  assertions:
    # CoreDNS answers from what it has watched so far. 2 s allows for a lost datagram, which is not sent again.
    - gap: {of: names, max: 2s}
  variants:
    # client-go pings after 30 s without a frame, and gives the connection up 15 s later. An informer's back-off may
    # add 60 s.
    - name: dead-connection
      steps:
        - requests: {of: coredns, connections: dead}
      assertions:
        - watchesReturn: {within: 115s}
    # An informer's back-off doubles from 0.8 s to 30 s, with up to as much again as jitter.
    - name: throttled
      steps:
        - requests: {of: coredns, answer: 429, for: 20s}
        - requests: {of: coredns, watches: cut}
      assertions:
        - watchesReturn: {within: 70s}
        - noRetryStorm: {max: 10/s}
    # Each informer lists again after its back-off. That is 1.6 s at first, but up to 60 s if the last two minutes had
    # other faults.
    - name: expired-watch
      steps:
        - requests: {of: coredns, watches: expired, for: 10s}
      assertions:
        - watchesReturn: {within: 70s}
