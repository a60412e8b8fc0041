# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/dns-restarted}
spec:
  why: A CoreDNS that restarts while the API is down resolves no cluster-internal name.
  experiment: dns/api-outage/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "lookups failed"}
