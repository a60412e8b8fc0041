# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/plain-restore}
spec:
  why: After a restore without a bumped revision, the API looks healthy, but workers see no changes.
  experiment: etcd/restore/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "every worker"}
