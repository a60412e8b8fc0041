apiVersion: recoup/v1
kind: Experiment
metadata: {name: ingress/timeouts}
spec:
  hypothesis: >-
    When pods take longer to respond than the ingress controller waits, it does not send the requests again while the pods
    still work on them, and other requests are served as before.
  profile: ha
  baseline: 5s
  workload: {ingress: reload}
  probes:
    ingress: {enabled: true}
  assertions:
    - noRetries: {}
    - gap: {of: ingress/new/*, max: 0s}
  variants:
    - name: default
      steps:
        # The controller waits for 5 s, Envoy by default for 15 s.
        - slowRequests: {count: 20, takes: 20s, for: 70s}
