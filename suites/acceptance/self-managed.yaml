# Acceptance questions for a distribution or installer. They use all built-in experiments, and need access to the
# nodes. Copy this file, and replace the example product with yours.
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
    description: Kubernetes that you install on your own hosts.
    contact: kubernetes@example.com
  target: clusters with at least three control plane nodes and two workers
  questions:
    - question: Do the API, DNS and Services work without any one control plane node, and does that node come back?
      experiments: [failover/control-plane]
    - question: Do the API, DNS and Services work without a worker, and does that worker come back?
      experiments: [failover/worker]
    - question: Can a worker reboot while a control plane node is off?
      experiments: [failover/overlap]
      level: should
      needs: a cluster that recoup has created, or --full-failover
    - question: Does the cluster start by itself after a power cut?
      experiments: [failover/power-cut]
      needs: a cluster that recoup has created (--kind-config)
    - question: Do kubectl and running applications still work with an etcd member down?
      experiments: [etcd/member-loss, etcd/manifest-removed, etcd/leader-loss]
    - question: Do kubectl and running applications still work with an API server down?
      experiments: [apiserver/instance-loss]
    - question: Are pods still scheduled, scaled and healed when the active controller-manager or scheduler dies?
      experiments: [controller-manager/lease-expiry, scheduler/lease-expiry]
    - question: Does failover also complete in time under load, with other Lease durations, and while an API server is down?
      level: should
      experiments:
        [controller-manager/under-load, scheduler/under-load, controller-manager/lease-tuning, slo/api-server-down]
    - question: Do running applications survive the loss of etcd quorum, and does the cluster recover by itself?
      experiments: [etcd/quorum-loss]
    - question: Do pods start within the Kubernetes SLO of 5 s?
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
    - question: Can the nodes be drained one at a time, without a dropped request to workloads that have several replicas?
      level: should
      experiments: [drain/nodes]
    - question: Does the cluster survive the loss of the tested zone, and of the connection between two zones?
      level: should
      experiments: [node/zone-loss, node/zone-partition]
    - question: Do Services spread requests evenly, and keep routing when kube-proxy is down?
      level: should
      experiments: [kube-proxy/balance, kube-proxy/draining, kube-proxy/down]
    - question: Is a new Service reachable within seconds when there are a thousand others?
      level: should
      experiments: [kube-proxy/many-services]
    - question: Do applications behind the ingress controller keep their connections, and get each request only once?
      level: should
      experiments: [ingress/reload, ingress/timeouts]
    - question: Does an expired certificate affect only its own component, and does everything work after its renewal?
      level: should
      experiments: [certificates/expiry]
    - question: Can a slow etcd disk be seen in metrics?
      level: should
      experiments: [etcd/slow-disk]
    - question: Does the rest of the cluster keep working when one component is slow or overloaded?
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
    - question: Can I still modify objects while etcd is defragmented, or an API server is restarted?
      level: should
      experiments: [etcd/defragmentation, apiserver/graceful-restart]
    - question: Do running applications survive a short outage of the API's load balancer?
      level: should
      experiments: [apiserver/load-balancer-outage]
      needs: a cluster that recoup has created (--kind-config)
    - question: Can I still use kubectl during an upgrade, and do running applications keep serving?
      level: should
      experiments: [upgrade/control-plane]
      needs: a cluster that recoup has created, and a release to upgrade to (--upgrade-to)
    - question: Are all valid tokens accepted while the service account signing key is rotated?
      level: should
      experiments: [certificates/key-rotation]
      needs: a cluster that recoup has created (--kind-config)
    - question: Does the control plane keep working when an admission webhook or an aggregated API does not respond?
      level: should
      experiments: [admission/webhook-down, apiserver/aggregated-api-down]
    - question: Do names resolve while a cluster DNS pod is lost, and while all API servers are down?
      level: should
      experiments: [dns/pod-loss, dns/api-outage]
    - question: Does the API keep serving other clients during a flood of requests from one client, or a burst of large lists?
      level: should
      experiments: [apiserver/noisy-client, apiserver/list-storm]
    - question: Do the components of Kubernetes catch up after a dead connection, throttling, an expired watch or a lost response?
      level: should
      experiments: [requests]
    - question: Apart from known Kubernetes issues, is the state of pods and Services correct after a fault on a worker?
      level: should
      experiments: [state/kubelet, state/containerd, state/kube-proxy, state/node]
    - question: Apart from known Kubernetes issues, is the state of workloads correct after a fault of the control plane?
      level: should
      experiments: [state/controller-manager, state/scheduler, state/apiserver, state/etcd]
