# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/fairness-off}
spec:
  why: Without API Priority and Fairness, one client starves all others.
  experiment: apiserver/noisy-client/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "api/write/"}
