# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/puppetlabs/puppetlabs-kubernetes/issues/207
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/kubelet-not-enabled}
spec:
  why: A kubelet whose unit is not enabled does not start after a reboot.
  experiment: failover/control-plane/3
  on: [kind]
  defect:
    script: |
      on control-plane3 'systemctl disable kubelet'
  expect: {verdict: fail, because: "does not start at boot"}
