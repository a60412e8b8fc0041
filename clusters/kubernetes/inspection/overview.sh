# shellcheck shell=sh
# Prints the node's Kubernetes processes, systemd units and static pod manifests. It changes nothing.
# Each section starts with a line "@@ TYPE NAME".
section() { printf '\n@@ %s %s\n' "$1" "$2"; }
for name in etcd kube-apiserver kube-controller-manager kube-scheduler kubelet containerd; do
  pid=$(pgrep -ox "$(echo $name | cut -c1-15)") || continue
  section process $name
  ps -o etimes= -p "$pid"
  tr '\0' '\n' <"/proc/$pid/cmdline"
done
for name in kubelet containerd etcd kube-apiserver kube-controller-manager kube-scheduler; do
  [ -e /etc/kubernetes/manifests/$name.yaml ] && continue
  section unit $name
  systemctl show $name.service -p LoadState,UnitFileState,Restart,BindsTo,WantedBy,RequiredBy,UpheldBy \
    -p FragmentPath,DropInPaths,EnvironmentFiles,ExecStart
done
# The images of EKS and GKE leave the kubelet's unit disabled, and start it from a service of their own.
for name in nodeadm-run kube-node-configuration; do
  systemctl -q is-enabled $name.service 2>/dev/null && section bootstrapper $name
done
for file in /etc/kubernetes/manifests/*; do
  [ -f "$file" ] && section manifest "$file" && head -c 65536 "$file"
done
section swap fstab
grep -qs '^failSwapOn: false' /var/lib/kubelet/config.yaml || awk '!/^ *#/ && $3 == "swap" && $4 !~ /noauto/' /etc/fstab
section images containerd
timeout 3 ctr -n k8s.io images list -q
true
