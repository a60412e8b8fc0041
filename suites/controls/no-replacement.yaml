# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/no-replacement}
spec:
  why: With the other worker's kubelet down as well, an evicted pod is not replaced while the fault lasts.
  experiment: kubelet/down
  on: [kind, sim]
  defect:
    cluster:
      from: fault
      on: otherWorkers
      what: {unitDown: kubelet}
  # No node can run the replacement until the target worker is back, after 110 s.
  budgets: {pod replaced: 105s}
  expect: {verdict: fail, because: "pod replaced"}
