# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/opsnull/follow-me-install-kubernetes-cluster/pull/108
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/forwarding-blocked-at-boot}
spec:
  why: A firewall that starts at boot cuts off the pods of a node that is Ready.
  experiment: failover/worker
  on: [kind]
  defect:
    script: |
      for n in worker worker2; do
        on "$n" 'cat >/etc/systemd/system/firewall.service <<U
      [Unit]
      Description=Host firewall
      Before=kubelet.service
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/sbin/iptables -w -P FORWARD DROP
      [Install]
      WantedBy=multi-user.target
      U
          systemctl enable firewall.service'
      done
  expect: {verdict: fail, because: "policy of FORWARD is DROP"}
