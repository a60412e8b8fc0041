# shellcheck shell=sh
# Functions for the `script` of a control. NODE is a container's name without the cluster's, such as worker2.

# on NODE SCRIPT: runs a script in the container.
on() { docker exec -i "$CLUSTER-$1" sh -ec "$2"; }

# address NODE: prints the container's IPv4 address.
address() { docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "$CLUSTER-$1"; }

# k ARGUMENTS: runs kubectl as the administrator.
k() { docker exec -i "$CLUSTER-control-plane" kubectl --kubeconfig /etc/kubernetes/admin.conf "$@"; }
