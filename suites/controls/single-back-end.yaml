# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/single-back-end}
spec:
  why: While an aggregated API has no backend, no namespace can be deleted.
  experiment: apiserver/aggregated-api-down/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "a deleted namespace stayed"}
