# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/member-differs}
spec:
  why: One etcd member has different data from the others, although all requests succeed.
  experiment: workload/kill/one
  on: [kind]
  defect:
    cluster: {from: workload, on: controlPlane, what: corrupted}
  expect: {verdict: fail, because: "different data"}
