# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/disconnect-ends-early}
spec:
  why: kube-proxy reaches the API server again earlier than the record says.
  experiment: kube-proxy/down/disconnected
  on: [kind, sim]
  defect: {harness: {endsEarly: 10s}}
  expect: {verdict: inconclusive, because: "and the API server were dropped; found: 0 packets dropped"}
