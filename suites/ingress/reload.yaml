apiVersion: recoup/v1
kind: Experiment
metadata: {name: ingress/reload}
spec:
  hypothesis: >-
    While Ingresses are created, changed and deleted, the ingress controller drops no request and no WebSocket, and a
    changed Ingress takes effect within seconds.
  profile: ha
  baseline: 5s
  workload: {ingress: reload}
  probes:
    ingress: {enabled: true}
  # Together with the 200 s of the step, long enough to see whether the controller closes the connections from before a
  # reload. ingress-nginx does so 240 s later (`worker-shutdown-timeout`).
  observe: 90s
  assertions:
    - gap: {of: ingress/new/*, max: 0s}
    - gap: {of: ingress/keep-alive/*, max: 0s}
    - gap: {of: ingress/websocket/*, max: 0s}
    # No setting determines this time. Controllers wait for a moment before they reload, to apply several changes at
    # once.
    - growth: {within: 5s}
  variants:
    - name: default
      steps:
        # 18 Ingresses are measured one after the other, each created and then changed. Most changes take a reload.
        - services: {count: 20, parts: 1, for: 200s}
