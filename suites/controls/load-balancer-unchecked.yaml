# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/kubernetes-sigs/kubespray/issues/5663
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/load-balancer-unchecked}
spec:
  why: An HAProxy without health checks keeps sending connections to an API server that is down.
  experiment: failover/control-plane/3
  on: [kind]
  defect:
    script: |
      for n in control-plane control-plane2 control-plane3; do
        ip=$(address "$n")
        on external-load-balancer "f=/usr/local/etc/haproxy/haproxy.cfg
          sed -i 's/server $CLUSTER-$n .*/server $CLUSTER-$n $ip:6443/; /option httpchk/d' \$f
          grep -q ' $ip:6443' \$f"
      done
      docker kill -s HUP "$CLUSTER-external-load-balancer" >/dev/null
  expect: {verdict: fail, because: "has no health check"}
