# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/other-routes-stale}
spec:
  why: A worker without a fault still routes every other request to a pod that was replaced.
  experiment: kube-proxy/down/frozen
  on: [kind, sim]
  defect:
    cluster:
      from: fault
      on: otherWorkers
      what: {frozen: kube-proxy}
  expect: {verdict: fail, because: "attempts succeeded during the fault"}
