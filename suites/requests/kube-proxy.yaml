apiVersion: recoup/v1
kind: Experiment
metadata: {name: requests/kube-proxy}
spec:
  hypothesis: >-
    When a kube-proxy's connection to the API server dies, its requests are throttled, or its watches expire, it soon
    updates its rules for a pod that was replaced during the fault.
  profile: ha
  baseline: 5s
  observe: 70s
  assertions:
    # The other worker updates its routes, but the deleted pod stops responding about 1 s before that.
    - gap: {of: workload/service/@others, max: 5s}
  variants:
    # client-go pings after 30 s without a frame, and closes the connection 15 s later. An informer's back-off may
    # add 60 s, and `minSyncPeriod` 10 s.
    # See `readIdleTimeoutSeconds` in <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/net/http.go>.
    - name: dead-connection
      steps:
        - requests: {of: kube-proxy, on: worker, connections: dead}
        - deletePods: {count: 1, within: 20s}
      milestones:
        - {name: routes right again, when: {stable: workload/service/@target}, within: 125s}
      assertions:
        - watchesReturn: {within: 125s}
    # An informer's back-off doubles from 0.8 s to 30 s, plus up to 100 % jitter. See `NewReflectorWithOptions` in
    # <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/cache/reflector.go>.
    - name: throttled
      steps:
        - requests: {of: kube-proxy, on: worker, answer: 429, for: 20s}
        - requests: {of: kube-proxy, on: {sameAs: 1}, watches: cut}
        - deletePods: {count: 1, within: 20s}
      milestones:
        - {name: routes right again, when: {stable: workload/service/@target}, since: undo, within: 80s}
      assertions:
        - watchesReturn: {within: 80s}
        - noRetryStorm: {max: 10/s}
    # Each informer relists after its back-off, which is 1.6 s at first, but up to 60 s if the last two minutes had
    # other faults. `minSyncPeriod` may be 10 s.
    - name: expired-watch
      steps:
        - requests: {of: kube-proxy, on: worker, watches: expired, for: 10s}
        - deletePods: {count: 1, within: 20s}
      milestones:
        - {name: routes right again, when: {stable: workload/service/@target}, since: undo, within: 80s}
      assertions:
        - watchesReturn: {within: 80s}
    # Without client-go's HTTP/2 health check, only TCP's keep-alive notices a dead connection, after minutes. New
    # pods have no back-off yet, so they would otherwise be back within 60 s.
    - name: unsafe
      steps:
        - patch:
            object: kube-system/daemonset/kube-proxy
            with:
              spec:
                updateStrategy: {rollingUpdate: {maxUnavailable: 100%}}
                template:
                  spec:
                    containers:
                      - name: kube-proxy
                        env: [{name: HTTP2_READ_IDLE_TIMEOUT_SECONDS, value: "0"}]
        # Until the new pods run.
        - wait: 20s
        - requests: {of: kube-proxy, on: worker, connections: dead}
        - deletePods: {count: 1, within: 20s}
      milestones:
        - {name: routes right again, when: {stable: workload/service/@target}, since: {step: 3}, within: 60s}
      assertions:
        - watchesReturn: {within: 60s}
