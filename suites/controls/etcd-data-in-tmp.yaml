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
      # The kubelet starts etcd only after its requests for the mirror pod time out, which takes minutes.
      for attempt in $(seq 60); do
        sleep 5
        k --server "https://$(address control-plane3):6443" --request-timeout 3s get --raw /readyz 2>/dev/null && exit
      done
      exit 1
  expect: {verdict: fail, because: "keeps its data in /tmp/etcd"}
