# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/silent-metrics}
spec:
  why: If a component's metrics cannot be read, it is unknown whether they changed.
  experiment: controls/noticed
  on: [kind, sim]
  defect: {harness: {silentMetrics: etcd}}
  expect: {verdict: inconclusive, because: "attempts to scrape the metrics"}
