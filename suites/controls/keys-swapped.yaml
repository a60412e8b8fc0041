# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/keys-swapped}
spec:
  why: A signing key that is swapped in one step makes every token invalid.
  experiment: certificates/key-rotation/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "a valid token was rejected"}
