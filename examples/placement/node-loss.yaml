apiVersion: recoup/v1
kind: Experiment
metadata: {name: placement/node-loss}
spec:
  hypothesis: The shop responds again once Kubernetes has noticed that one of its nodes is lost.
  profile: ha
  setup:
    - loadImage: shop:dev
    - apply: {files: [../web-app/deploy/service.yaml]}
  streams:
    shop: {http: {service: shop/web, port: 80, path: /healthz, expect: {status: 200}}}
  assertions:
    # A node becomes NotReady 50 s after its last heartbeat. Until then, the Service still routes to its pods.
    - succeeds: {of: shop/@others, after: 62s}
  variants:
    - name: together
      setup: [apply: {files: [deploy/together.yaml]}]
      steps: &steps
        - stopNode: {on: {nodeOf: {namespace: shop, deployment: web}}, for: 70s}
    - name: spread
      setup: [apply: {files: [deploy/spread.yaml]}]
      steps: *steps
