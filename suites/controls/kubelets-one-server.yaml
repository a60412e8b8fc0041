# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/kubesphere/kubekey/issues/162
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/kubelets-one-server}
spec:
  why: Kubelets that use only one API server send no heartbeats while that server is down.
  experiment: failover/control-plane/1
  on: [kind]
  defect:
    script: |
      for node in worker worker2; do
        on $node "sed -i 's|server: .*|server: https://$(address control-plane):6443|' /etc/kubernetes/kubelet.conf
          systemctl restart kubelet"
      done
  expect: {verdict: fail, because: "(/etc/kubernetes/kubelet.conf)"}
