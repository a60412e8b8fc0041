kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
featureGates:
  # The kubelet's restart back-off begins at 1 s instead of 10 s. Alpha from Kubernetes 1.33 on.
  ReduceDefaultCrashLoopBackOffDecay: true
nodes:
  - role: control-plane
  - role: worker
