# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/wildcard-webhook}
spec:
  why: A silent webhook that also covers Leases costs the controllers theirs.
  experiment: admission/webhook-down/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "lost the Lease"}
