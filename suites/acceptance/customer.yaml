# Acceptance questions that the customer of a managed Kubernetes service can test with only a kubeconfig. They need
# --deliver-binary and --allow-drain. Copy this file, and replace the example product with yours.
apiVersion: recoup/v1
kind: Acceptance
metadata: {name: customer}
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
  target: this cluster, with its workloads
  include:
    - provider/steady.yaml
  questions:
    - question: Does the API stay available during normal operation?
      experiments: [provider/steady]
    - question: Are killed pods replaced, and does the Service keep responding meanwhile?
      experiments: [workload/kill]
    - question: Can the nodes be drained one at a time, without a dropped request to workloads that have several replicas?
      experiments: [drain/nodes]
    - question: Do pods start within the Kubernetes SLO of 5 s?
      level: should
      experiments: [slo/pod-start]
    - question: Are deleted pods replaced within 10 s, and is a scaled Deployment ready within 20 s?
      level: should
      experiments: [slo/pod-heal, slo/scale]
