# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/bottlerocket-os/bottlerocket/issues/4721
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/kubelet-bound-to-containerd}
spec:
  why: A kubelet whose unit has `BindsTo=containerd.service` stays down after containerd crashes.
  experiment: runtime/containerd-crash
  on: [kind]
  defect:
    script: |
      for node in worker worker2; do
        on $node 'sed -i "/^\[Unit\]/a BindsTo=containerd.service\nAfter=containerd.service" \
          "$(systemctl show kubelet -P FragmentPath)"
          systemctl daemon-reload'
      done
  expect: {verdict: fail, because: "has BindsTo=containerd.service"}
