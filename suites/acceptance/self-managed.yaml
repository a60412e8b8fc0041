# Questions that a customer asks about a distribution or installer. All built-in experiments answer them, and need
# access to the nodes. The product is an example: copy this file, and fill in yours.
apiVersion: recoup/v1
kind: Acceptance
metadata: {name: self-managed}
spec:
  product:
    vendor: Example Ltd
    name: Example Kubernetes Distribution
    version: v1.0
    type: distribution
    website: https://example.com
    documentation: https://example.com/docs
    description: Kubernetes that you install on your own machines.
    contact: kubernetes@example.com
  target: clusters with at least three control planes and two workers
  questions:
    - question: Does kubectl still work with an etcd member down?
      experiments: [etcd/member-loss, etcd/manifest-removed, etcd/leader-loss]
    - question: Does kubectl still work with an API server down?
      experiments: [apiserver/instance-loss]
    - question: Are pods still scheduled, scaled and healed when the active controller-manager or scheduler dies?
      experiments: [controller-manager/lease-expiry, scheduler/lease-expiry]
    - question: Are they also replaced in time under load, with other lease durations, and while an API server is down?
      level: should
      experiments:
        [controller-manager/under-load, scheduler/under-load, controller-manager/lease-tuning, slo/api-server-down]
    - question: Do running applications survive the loss of etcd's majority, and does the cluster recover by itself?
      experiments: [etcd/quorum-loss]
    - question: Do pods start within Kubernetes' service level of 5 s?
      level: should
      experiments: [slo/pod-start]
    - question: Are deleted pods replaced within 10 s, and is a scaled Deployment ready within 20 s?
      level: should
      experiments: [slo/pod-heal, slo/scale]
    - question: Are pods replaced when their node is lost?
      experiments: [node/loss, kubelet/down, workload/kill]
    - question: Do pods reach each other again when a node has restarted?
      experiments: [cni/node-restart]
    - question: Do running applications keep serving when a node's kubelet, container runtime or pod network fails?
      experiments:
        [kubelet/crash-patterns, kubelet/partition, runtime/containerd-down, runtime/containerd-crash, cni/daemon-down]
    - question: Does the cluster survive the loss of a zone, and of the connection between two zones?
      level: should
      experiments: [node/zone-loss, node/zone-partition]
    - question: Do Services spread requests evenly, and keep routing when kube-proxy is down?
      level: should
      experiments: [kube-proxy/balance, kube-proxy/draining, kube-proxy/down]
    - question: Does a new Service answer within seconds when there are a thousand others?
      level: should
      experiments: [kube-proxy/many-services]
    - question: Do applications behind the ingress controller keep their connections, and get each request only once?
      level: should
      experiments: [ingress/reload, ingress/timeouts]
    - question: Does an expired certificate affect only its own component, and does everything work after its renewal?
      level: should
      experiments: [certificates/expiry]
    - question: Can the trouble be seen in metrics?
      level: should
      experiments: [etcd/slow-disk]
    - question: Does everything else keep working when one part is under pressure?
      level: should
      experiments:
        [etcd/cpu-starved, etcd/slow-member, etcd/full-disk, apiserver/slow-network, apiserver/load, workload/latency]
    - question: Can etcd be restored from a snapshot, and does every node act on changes again afterwards?
      level: should
      experiments: [etcd/restore]
      needs: a cluster that recoup has created (--kind-config)
    - question: Can an etcd member that has lost its data be replaced while writes continue?
      level: should
      experiments: [etcd/member-replacement]
      needs: a cluster that recoup has created (--kind-config)
    - question: Can I still change things while etcd is defragmented, or an API server is restarted?
      level: should
      experiments: [etcd/defragmentation, apiserver/graceful-restart]
    - question: Can I still use kubectl during an upgrade, and do running applications keep serving?
      level: should
      experiments: [upgrade/control-plane]
      needs: a cluster that recoup has created, and a release to upgrade to (--upgrade-to)
    - question: Are all valid tokens accepted while the key of service accounts is replaced?
      level: should
      experiments: [certificates/key-rotation]
      needs: a cluster that recoup has created (--kind-config)
    - question: Does the control plane keep working when an admission webhook or an aggregated API does not answer?
      level: should
      experiments: [admission/webhook-down, apiserver/aggregated-api-down]
    - question: Do names resolve while a pod of the cluster's DNS is lost, and while all API servers are down?
      level: should
      experiments: [dns/pod-loss, dns/api-outage]
    - question: Does the API keep serving others while one client floods it, or many list at once?
      level: should
      experiments: [apiserver/noisy-client, apiserver/list-storm]
    - question: Do the components of Kubernetes catch up after a dead connection, throttling, an expired watch or a lost answer?
      level: should
      experiments: [requests]
    - question: Apart from known Kubernetes issues, is the state of pods and Services correct after a fault on a worker?
      level: should
      experiments: [state/kubelet, state/containerd, state/kube-proxy, state/node]
    - question: Apart from known Kubernetes issues, is the state of workloads correct after a fault of the control plane?
      level: should
      experiments: [state/controller-manager, state/scheduler, state/apiserver, state/etcd]
