# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/kubernetes-sigs/kubespray/issues/5663
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/load-balancer-unchecked}
spec:
  why: A load balancer without health checks keeps sending connections to an API server that is down.
  experiment: failover/control-plane/3
  on: [kind]
  defect:
    script: |
      balancer=$CLUSTER-external-load-balancer
      if docker inspect --format '{{.Config.Image}}' "$balancer" | grep -q envoy; then
        # The checks end at the next key of the cluster. Envoy reloads a file that is replaced by a rename.
        text=$(docker exec "$balancer" cat /home/envoy/cds.yaml | awk '/^  [a-z]/ { skip = /health_checks:/ } !skip')
        for n in control-plane control-plane2 control-plane3; do
          text=$(echo "$text" | sed "s/address: $CLUSTER-$n\$/address: $(address "$n")/")
        done
        [ "$(echo "$text" | grep -c 'address: [0-9][0-9.]*$')" = 3 ]
        echo "$text" | docker exec -i "$balancer" sh -c 'cd /home/envoy/ && cat >cds.new && mv cds.new cds.yaml'
        exit
      fi
      # HAProxy's image has no shell.
      file=/usr/local/etc/haproxy/haproxy.cfg
      text=$(docker cp "$balancer:$file" - | tar xO | grep -v 'option httpchk')
      for n in control-plane control-plane2 control-plane3; do
        text=$(echo "$text" | sed "s/server $CLUSTER-$n .*/server $CLUSTER-$n $(address "$n"):6443/")
      done
      [ "$(echo "$text" | grep -c 'server .*:6443$')" = 3 ]
      echo "$text" | docker exec -i "$balancer" cp /dev/stdin "$file"
      docker exec "$balancer" kill -s HUP 1
  expect: {verdict: fail, because: "has no health check"}
