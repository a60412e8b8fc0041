# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/dns-all-lost}
spec:
  why: No name resolves while all DNS pods are being replaced.
  experiment: dns/pod-loss/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "lookups failed"}
