# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/all-defragmented}
spec:
  why: No API server accepts writes while all members are defragmented at once.
  experiment: etcd/defragmentation/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "failed at once"}
