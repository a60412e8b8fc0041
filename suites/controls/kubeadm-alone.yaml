# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/kubeadm-alone}
spec:
  why: Keep-alive connections hang on an API server whose etcd member kubeadm restarts.
  experiment: upgrade/control-plane/unsafe
  on: [kind]
  defect: unsafe
  expect: {verdict: fail, because: "gap api/*/lb/reused"}
