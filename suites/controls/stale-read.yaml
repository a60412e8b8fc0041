# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/stale-read}
spec:
  why: A quorum read lacks a write that was acknowledged before it began.
  experiment: scheduler/lease-expiry/kill
  on: [kind]
  defect: {harness: staleRead}
  expect: {verdict: fail, because: "stale"}
