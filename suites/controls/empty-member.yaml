# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/empty-member}
spec:
  why: A member that is started with an empty data directory never rejoins the others.
  experiment: etcd/member-replacement/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "the cluster was not healthy afterwards"}
