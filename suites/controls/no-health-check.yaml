# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/no-health-check}
spec:
  why: Without client-go's health check of HTTP/2, kube-proxy stays on a dead connection and keeps outdated routes.
  experiment: requests/kube-proxy/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "had not reopened `watch"}
