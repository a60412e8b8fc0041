# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/partition-leaks}
spec:
  why: Two nodes still reach each other although their zones should be cut off from each other.
  experiment: node/zone-partition/short
  on: [kind, sim]
  defect: {harness: missingPeer}
  expect: {verdict: inconclusive, because: "still responded"}
