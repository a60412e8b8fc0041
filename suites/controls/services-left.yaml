# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/services-left}
spec:
  why: Services that recoup created and never removed are an error of recoup, not of the cluster.
  experiment: kube-proxy/many-services/one-endpoint
  on: [sim]
  defect: {harness: undoSwallowed}
  expect: {verdict: inconclusive, because: "recoup's namespace"}
