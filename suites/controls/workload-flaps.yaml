# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/workload-flaps}
spec:
  why: A restarted container that stops responding repeatedly has not recovered.
  experiment: etcd/quorum-loss
  on: [kind, sim]
  defect:
    cluster:
      from: fault
      on: hit
      what:
        # Until well after the budget of 40 s, it is never up for the 3 s that count as recovery.
        flapping: {up: 2s, down: 2s, lasts: 60s}
  expect: {verdict: fail, because: "killed container serves again"}
