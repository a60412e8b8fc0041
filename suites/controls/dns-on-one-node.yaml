# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/kubernetes/kubeadm/issues/1657
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/dns-on-one-node}
spec:
  why: No name resolves while the node with all DNS pods is down.
  experiment: failover/control-plane/1
  on: [kind]
  defect:
    script: |
      k -n kube-system patch deployment coredns -p "spec: {template: {spec: {nodeName: $CLUSTER-control-plane}}}"
      k -n kube-system rollout status deployment/coredns
  expect: {verdict: fail, because: "All ready pods of the cluster's DNS"}
