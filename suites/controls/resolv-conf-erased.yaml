# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/kubernetes-sigs/kubespray/issues/5689
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/resolv-conf-erased}
spec:
  why: A kubelet starts no pods if a reboot erases its `resolvConf` file.
  experiment: failover/worker
  on: [kind]
  defect:
    script: |
      for n in worker worker2; do
        on "$n" 'mkdir -p /run/systemd/resolve; cp /etc/resolv.conf /run/systemd/resolve/resolv.conf
          sed -i "/^resolvConf:/d" /var/lib/kubelet/config.yaml
          echo "resolvConf: /run/systemd/resolve/resolv.conf" >>/var/lib/kubelet/config.yaml
          systemctl restart kubelet'
      done
  expect: {verdict: fail, because: "/run/systemd/resolve/resolv.conf"}
