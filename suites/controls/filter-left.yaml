# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/filter-left}
spec:
  why: A packet filter that recoup leaves behind is an error of recoup, not of the cluster.
  experiment: controls/partition
  on: [sim]
  defect: {harness: undoSwallowed}
  expect: {verdict: inconclusive, because: "left behind on"}
