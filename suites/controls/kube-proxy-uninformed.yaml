# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/kube-proxy-uninformed}
spec:
  why: A kube-proxy that runs without the API server is not reported as slow.
  experiment: kube-proxy/many-services/ten-endpoints
  on: [kind, sim]
  defect:
    cluster:
      from: fault
      on: worker
      what: {disconnected: kube-proxy}
  # The simulated kube-proxy has no metrics.
  expect: {verdict: fail, because: "-worker is stuck", becauseOnKind: "-worker receives no updates from the API server"}
