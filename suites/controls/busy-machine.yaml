# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/busy-machine}
spec:
  why: A cluster that is late because other processes use up the CPU has not failed.
  experiment: controller-manager/lease-expiry/kill
  on: [sim]
  defect: {harness: busyMachine}
  budgets: {new holder: 1s}
  expect: {verdict: inconclusive, without: fail, because: "the host was busy: other processes used 75 %"}
