# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/killed-pods-still-used}
spec:
  why: A worker without a fault still routes some of its requests to pods that were killed.
  experiment: cni/daemon-down
  on: [kind, sim]
  defect:
    cluster:
      from: fault
      on: otherWorkers
      what: {frozen: kube-proxy}
  expect: {verdict: fail, because: "attempts succeeded during the fault"}
