# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/other-address}
spec:
  why: A node's IP address changes during the fault.
  experiment: kubelet/crash-patterns/one
  on: [sim]
  defect: {harness: otherAddress}
  expect: {verdict: inconclusive, because: "address"}
