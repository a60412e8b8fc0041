# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/throttled-load}
spec:
  why: A load generator that cannot keep its schedule sends less load than intended, so the result has no meaning.
  experiment: controller-manager/under-load
  on: [kind, sim]
  defect: {harness: {throttledLoad: 2}}
  expect: {verdict: inconclusive, because: "the requests were sent on schedule"}
