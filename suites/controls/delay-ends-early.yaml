# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/delay-ends-early}
spec:
  why: A network delay ends earlier than the record says.
  experiment: controls/delay
  on: [kind]
  defect: {harness: {endsEarly: 10s}}
  expect: {verdict: inconclusive, because: "are still delayed at the end of the fault"}
