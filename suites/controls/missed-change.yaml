# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/missed-change}
spec:
  why: A watcher that misses an acknowledged change would act on stale state.
  experiment: apiserver/instance-loss/kill
  on: [sim]
  defect: {harness: missedChange}
  expect: {verdict: fail, because: "watch"}
