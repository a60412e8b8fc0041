apiVersion: recoup/v1
kind: Application
metadata: {name: shop}
spec:
  setup:
    - loadImage: shop:dev
    - apply: {files: [deploy/]}
  streams:
    shop: {http: {service: shop/web, port: 80, path: /healthz, expect: {status: 200}}}
  assertions:
    - gap: {of: shop, max: 1s}
