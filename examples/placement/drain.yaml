apiVersion: recoup/v1
kind: Experiment
metadata: {name: placement/drain}
spec:
  hypothesis: The shop responds while one of its nodes is drained.
  profile: ha
  setup:
    - loadImage: shop:dev
    - apply: {files: [../web-app/deploy/service.yaml]}
  streams:
    shop: {http: {service: shop/web, port: 80, path: /healthz, expect: {status: 200}}}
  milestones:
    - {name: drained, when: deleted, within: 20s}
  assertions:
    - gap: {of: shop/*, max: 1s}
    - succeeds: {of: shop/*, share: 0.9}
  variants:
    - name: together
      setup: [apply: {files: [deploy/together.yaml]}]
      steps: &steps
        - drain: {on: {nodeOf: {namespace: shop, deployment: web}}, of: {namespace: shop}, for: 20s}
    - name: spread
      setup: [apply: {files: [deploy/spread.yaml]}]
      steps: *steps
