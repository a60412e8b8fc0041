# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/no-health-check}
spec:
  why: Without client-go's HTTP/2 health check, kube-proxy stays on a dead connection and keeps stale routes.
  experiment: requests/kube-proxy/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "had not reopened `watch"}
