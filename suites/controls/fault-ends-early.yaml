# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/fault-ends-early}
spec:
  why: A frozen process is resumed earlier than the record says.
  experiment: controller-manager/lease-expiry/stop
  on: [kind, sim]
  defect: {harness: {endsEarly: 5s}}
  expect: {verdict: inconclusive, because: "still stopped at the end of the fault"}
