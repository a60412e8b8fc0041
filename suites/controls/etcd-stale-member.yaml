# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/itskoko/kubecfn/issues/2
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/etcd-stale-member}
spec:
  why: With a fourth voting member that does not run, the loss of any control plane node would lose quorum.
  experiment: failover/control-plane/1
  on: [kind]
  defect:
    script: |
      pki=/etc/kubernetes/pki/etcd
      k -n kube-system exec "etcd-$CLUSTER-control-plane" -- etcdctl --cacert=$pki/ca.crt --cert=$pki/peer.crt \
        --key=$pki/peer.key member add stale --peer-urls="https://$(address worker2):2380"
  expect: {verdict: inconclusive, because: "4 voting members for 3 control plane nodes"}
