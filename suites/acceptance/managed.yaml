# Acceptance questions for a managed Kubernetes service. The first question needs only a kubeconfig. For the others,
# recoup reports what is missing (docs/reference/acceptance.md). Copy this file, and replace the example product with yours.
apiVersion: recoup/v1
kind: Acceptance
metadata: {name: managed}
spec:
  product:
    vendor: Example Ltd
    name: Example Managed Kubernetes
    version: v1.0
    type: hosted platform
    website: https://example.com
    documentation: https://example.com/docs
    description: Kubernetes whose control plane Example Ltd operates.
    contact: kubernetes@example.com
  target: every cluster of this service
  include:
    - provider/steady.yaml
    - provider/operation.yaml
    - provider/pods.yaml
    - provider/applications.yaml
    - provider/functions.yaml
    - provider/state.yaml
  questions:
    - question: Does the API stay available during normal operation?
      experiments: [provider/steady]
    - question: Can I still use kubectl while an API server is restarted?
      experiments: [provider/operation/restart-api-server]
    - question: Can I still modify objects while etcd elects a new leader?
      experiments: [provider/operation/fail-over-etcd]
    - question: Can I still use kubectl while all control plane nodes are rolled?
      experiments: [provider/operation/roll-control-plane]
    - question: Are pods still scheduled and scaled while parts of the control plane are restarted or rolled?
      experiments: [provider/pods]
    - question: Do running applications keep serving while all control plane nodes are rolled?
      experiments: [provider/applications]
    - question: Do DNS, in-cluster API access and Service routing work while all control plane nodes are rolled, and add-ons afterwards?
      experiments: [provider/functions]
    - question: Can a slow etcd member be seen in metrics?
      level: should
      experiments: [etcd/slow-member/follower]
    - question: Do pods start within the Kubernetes SLO of 5 s?
      level: should
      experiments: [slo/pod-start]
    - question: Are deleted pods replaced within 10 s, and is a scaled Deployment ready within 20 s?
      level: should
      experiments: [slo/pod-heal, slo/scale]
    - question: Are killed pods replaced, and does the Service keep responding meanwhile?
      level: should
      experiments: [workload/kill]
    - question: Are pods replaced when the kubelet of their node stops?
      level: should
      experiments: [kubelet/down]
    - question: Do the API, DNS and Services work without a worker, and does that worker come back?
      level: should
      experiments: [failover/worker]
    - question: Can the nodes be drained one at a time, without a dropped request to workloads that have several replicas?
      level: should
      experiments: [drain/nodes]
    - question: Does the cluster survive the loss of the workers in one zone?
      level: should
      experiments: [node/zone-loss]
    - question: Do running applications keep serving when a node's container runtime or kube-proxy stops?
      level: should
      experiments: [runtime/containerd-down, kube-proxy/down]
    - question: Does the control plane keep working when an admission webhook or an aggregated API does not respond?
      level: should
      experiments: [admission/webhook-down, apiserver/aggregated-api-down]
    - question: Do names resolve while a cluster DNS pod is replaced?
      level: should
      experiments: [dns/pod-loss]
    - question: Do rollouts, evictions, Jobs, quotas, endpoints and garbage collection reach the correct state?
      level: should
      experiments: [provider/state/steady]
    - question: Apart from known Kubernetes issues, does the state stay correct while all control plane nodes are rolled?
      level: should
      experiments: [provider/state/roll-control-plane]
    - question: Apart from known Kubernetes issues, do pods stay healthy when a kubelet or a container runtime restarts?
      level: should
      experiments: [state/kubelet/restart, state/containerd/restart]
