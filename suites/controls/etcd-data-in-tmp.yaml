# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/supergiant/control/issues/926
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/etcd-data-in-tmp}
spec:
  why: An etcd member whose data is in /tmp cannot rejoin after a reboot.
  experiment: failover/control-plane/3
  on: [kind]
  defect:
    script: |
      on control-plane3 'systemctl stop kubelet
        pkill -KILL -x etcd
        cp -a /var/lib/etcd /tmp/
        sed -i "s| path: /var/lib/etcd| path: /tmp/etcd|" /etc/kubernetes/manifests/etcd.yaml
        systemctl start kubelet'
  expect: {verdict: fail, because: "keeps its data in /tmp/etcd"}
