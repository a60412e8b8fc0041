apiVersion: recoup/v1
kind: Experiment
metadata: {name: shop/pod-start}
spec:
  hypothesis: A new pod of the shop is ready within 30 s.
  profile: ha
  streams:
    started: {pods: {namespace: shop, labels: {app: start-check}}, failsAtFirst: true}
  variants:
    - name: default
      steps:
        - apply:
            ready: false
            objects:
              - apiVersion: v1
                kind: Pod
                metadata: {name: start-check, namespace: shop, labels: {app: start-check}}
                spec:
                  terminationGracePeriodSeconds: 2
                  containers:
                    - {name: web, image: "shop:dev", readinessProbe: {httpGet: {port: 8080, path: /healthz}, periodSeconds: 1}}
      milestones:
        - {name: pod ready, when: {succeeds: started}, within: 30s}
---
apiVersion: recoup/v1
kind: Experiment
metadata: {name: shop/pod-heal}
spec:
  hypothesis: A deleted pod of the shop is replaced within 30 s.
  profile: ha
  variants:
    - name: default
      steps:
        - killPods: {of: {namespace: shop, deployment: web}, count: 1, grace: 2s}
      milestones:
        - {name: pod replaced, when: replaced, within: 30s}
---
apiVersion: recoup/v1
kind: Experiment
metadata: {name: shop/scale}
spec:
  hypothesis: Scaled from two to four pods, the shop has them ready within 30 s.
  profile: ha
  streams:
    scaled: {pods: {namespace: shop, deployment: web, atLeast: 4}, failsAtFirst: true}
  variants:
    - name: default
      steps:
        - scale: {object: shop/deployment/web, replicas: 4}
      milestones:
        - {name: pods ready, when: {succeeds: scaled}, within: 30s}
