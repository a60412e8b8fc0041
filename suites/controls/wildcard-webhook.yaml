# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/wildcard-webhook}
spec:
  why: An unresponsive webhook that also covers Leases makes the controllers lose their Leases.
  experiment: admission/webhook-down/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "lost the Lease"}
