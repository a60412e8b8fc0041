# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/late-write}
spec:
  why: An old lease holder still writes after another instance has taken over the lease.
  # Not the variant `stop`: a resumed holder may keep writing until its renew deadline.
  experiment: controller-manager/lease-expiry/kill
  on: [sim]
  defect: {harness: {lateWrite: kube-controller-manager}}
  expect: {verdict: fail, because: "kube-controller-manager"}
