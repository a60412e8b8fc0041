apiVersion: recoup/v1
kind: Experiment
metadata: {name: objects/steps}
spec:
  hypothesis: Every step on objects takes effect, shows in the shop, and is undone.
  profile: ha
  setup:
    - loadImage: shop:dev
    - apply: {files: [../../examples/web-app/deploy/service.yaml, app.yaml]}
  streams:
    shop: {http: {service: shop/web, port: 80, path: /healthz, expect: {status: 200}}}
  milestones:
    - {name: Service leads nowhere, when: {fails: shop/*}, since: {step: 1}, within: 5s}
    - {name: selector restored, when: {stable: shop/*}, since: {step: 1}, within: 15s}
    - {name: Service gone, when: {fails: shop/*}, since: {step: 3}, within: 5s}
    - {name: Service back, when: {stable: shop/*}, since: {step: 3}, within: 15s}
    - {name: no pods, when: {fails: shop/*}, since: {step: 5}, within: 8s}
    - {name: pods back, when: {stable: shop/*}, since: {step: 5}, within: 30s}
    - {name: container back, when: replaced, since: {step: 7}, within: 30s}
  variants:
    - name: default
      steps:
        - patch: {object: shop/service/web, with: {spec: {selector: {app: none}}}, for: 4s}
        - waitFor: {milestone: selector restored}
        - delete: {object: shop/svc/web, for: 4s}
        - waitFor: {milestone: Service back}
        - scale: {object: shop/deploy/web, replicas: 0, for: 5s}
        - waitFor: {milestone: pods back}
        - killPods: {of: {namespace: shop, selector: app in (web)}, count: 1, signal: KILL}
        - waitFor: {milestone: container back}
        - delete: {object: shop/secret/key, for: 2s}
        - patch: {object: shop/widget/a, with: {spec: {size: 2}}}
        - apply: {objects: [{apiVersion: v1, kind: ConfigMap, metadata: {name: extra}}], namespace: shop, for: 2s}
        - drain: {on: {nodeOf: {namespace: shop}}, of: {namespace: shop}, mayBlock: true, for: 4s}
        - killPods: {of: {namespace: shop, deployment: web}, count: 1, signal: STOP, for: 2s}
        - wait: 5s
        - clone: {deployment: shop/web, port: 8080, delay: 200ms, for: 5s}
