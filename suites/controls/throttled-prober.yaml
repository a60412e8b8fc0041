# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/throttled-prober}
spec:
  why: A sender pod that makes only one in four attempts has too few samples for a verdict.
  experiment: controller-manager/lease-expiry/kill
  on: [kind, sim]
  defect: {harness: {throttled: 4}}
  expect: {verdict: inconclusive, because: "attempts before the fault, at least"}
