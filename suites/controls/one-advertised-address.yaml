# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/ubicloud/ubicloud/pull/4178
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/one-advertised-address}
spec:
  why: If all API servers advertise the address of one node, no pod reaches the API while that node is down.
  experiment: failover/control-plane/1
  on: [kind]
  defect:
    script: |
      first=$(address control-plane)
      for node in control-plane2 control-plane3; do
        on $node "sed -i 's|--advertise-address=.*|--advertise-address=$first|' /etc/kubernetes/manifests/kube-apiserver.yaml
          timeout 120 sh -c 'until pgrep -ax kube-apiserver | grep -qw advertise-address=$first; do sleep 1; done'"
      done
  expect: {verdict: fail, because: "--advertise-address"}
