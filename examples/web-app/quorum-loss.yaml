apiVersion: recoup/v1
kind: Experiment
metadata: {name: shop/quorum-loss}
spec:
  hypothesis: The shop responds, and its name resolves, while etcd has no quorum.
  profile: ha
  setup:
    - loadImage: shop:dev
    - apply: {files: [deploy/]}
  streams:
    shop: {http: {service: shop/web, port: 80, path: /healthz, expect: {status: 200}}}
    names: {dns: web.shop.svc.cluster.local}
  assertions:
    - gap: {of: shop/*, max: 1s}
    - gap: {of: names/*, max: 1s}
    - succeeds: {of: shop/*, share: 0.9}
    - succeeds: {of: names/*, share: 0.9}
  variants:
    - name: default
      steps:
        - staticPod: {pod: etcd, on: raftFollower, count: majority, for: 20s}
