# Questions that a customer asks about a managed Kubernetes service. The first one needs only a kubeconfig; `needs`
# says what else the others need (docs/guides/acceptance.md). The product is an example: copy this file, and fill in yours.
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
  questions:
    - question: Does the API keep answering while nothing happens?
      experiments: [provider/steady]
    - question: Can I still use kubectl while an API server is restarted?
      experiments: [provider/operation/restart-api-server]
      needs: a driver with the operation restart-api-server
    - question: Can I still change things while etcd elects a new leader?
      experiments: [provider/operation/fail-over-etcd]
      needs: a driver with the operation fail-over-etcd
    - question: Can I still use kubectl while the whole control plane is rolled?
      experiments: [provider/operation/roll-control-plane]
      needs: a driver with the operation roll-control-plane
    - question: Are pods still scheduled and scaled while parts of the control plane are restarted or rolled?
      experiments: [provider/pods]
      needs: >-
        a driver with one of these operations, and an image registry that the nodes can pull recoup's own pods from
        (--workload-image)
    - question: Do running applications keep serving while the whole control plane is rolled?
      experiments: [provider/applications]
      needs: >-
        a driver with the operation roll-control-plane, an image registry that the nodes can pull recoup's own pods from
        (--workload-image), and a machine for recoup that reaches the nodes' addresses
    - question: Can a slow etcd member be seen in metrics?
      level: should
      experiments: [etcd/slow-member/follower]
      needs: control-plane nodes that the API lists, and permission to run privileged pods on them (--node-agent)
    - question: Do pods start within Kubernetes' service level of 5 s?
      level: should
      experiments: [slo/pod-start]
      needs: an image registry that the nodes can pull recoup's own pods from (--workload-image)
    - question: Are deleted pods replaced within 10 s, and is a scaled Deployment ready within 20 s?
      level: should
      experiments: [slo/pod-heal, slo/scale]
      needs: an image registry that the nodes can pull recoup's own pods from (--workload-image)
    - question: Are killed pods replaced, and does the Service keep answering meanwhile?
      level: should
      experiments: [workload/kill]
      needs: an image registry that the nodes can pull recoup's own pods from (--workload-image)
    - question: Are pods replaced when the kubelet of their node stops?
      level: should
      experiments: [kubelet/down]
      needs: permission to run privileged pods on the nodes (--node-agent)
    - question: Do running applications keep serving when a node's container runtime or kube-proxy stops?
      level: should
      experiments: [runtime/containerd-down, kube-proxy/down]
      needs: permission to run privileged pods on the nodes (--node-agent)
    - question: Does the control plane keep working when an admission webhook or an aggregated API does not answer?
      level: should
      experiments: [admission/webhook-down, apiserver/aggregated-api-down]
      needs: permission to create webhook configurations and APIServices, and recoup's own pods (--workload-image)
    - question: Do names resolve while a pod of the cluster's DNS is replaced?
      level: should
      experiments: [dns/pod-loss]
      needs: >-
        permission to delete pods in kube-system, recoup's own pods (--workload-image), and a machine for recoup that
        reaches the nodes' addresses
