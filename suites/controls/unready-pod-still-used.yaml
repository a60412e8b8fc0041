# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/unready-pod-still-used}
spec:
  why: A worker that does not update its routes still routes new connections to pods that are not ready or being deleted.
  experiment: kube-proxy/draining
  on: [kind, sim]
  defect:
    cluster:
      from: fault
      on: otherWorkers
      what: {frozen: kube-proxy}
  expect: {verdict: fail, because: "received a new connection"}
