# For facilitators only: this file reveals every fault.
apiVersion: recoup/v1
kind: Experiment
metadata: {name: gameday/built-in}
spec:
  hypothesis: The team finds and fixes the fault before the time is up.
  profile: single
  # All scenarios use the same probes, so that recoup's requests do not reveal the fault. Rates are low for 30-minute runs.
  probes:
    api: {period: 1s}
    etcd: {period: 1s}
    leases: {period: 1s}
    nodes: {period: 1s}
    health: {period: 1s}
    readBack: {enabled: false}
    newConnections: {enabled: false}
    workload: {enabled: false}
    metrics: {enabled: false}
    convergence: {enabled: true, period: 5s, timeout: 20s}
  streams:
    requests: {http: {service: recoup/workload}, period: 250ms}
    names: {dns: workload.recoup.svc.cluster.local, period: 250ms}
  stable: 15s
  observe: 90s
  variants:
    - name: service-selector
      gameday:
        symptom: Clients of the Service `workload` in the namespace `recoup` receive no responses.
        hints:
          - The pods are ready, and respond on their pod IPs.
          - Look at the Service's EndpointSlices.
          - Compare the Service's selector with the pods' labels.
        cause: The Service's selector had a typo, so it had no endpoints.
        repair: Set the selector to `app=workload` with `kubectl set selector`.
      milestones: [{name: requests are answered, when: {stable: requests}}]
      steps:
        - patch: {object: recoup/service/workload, with: {spec: {selector: {app: worklaod}}}, for: 30m}
    - name: service-port
      gameday:
        symptom: Clients of the Service `workload` in the namespace `recoup` receive no responses.
        hints:
          - The Service has endpoints, and connections to it are refused at once.
          - Send a request directly to a pod's IP address. Which port responds?
          - Compare the Service's `targetPort` with the containers' port.
        cause: The Service targeted a port on which no container listens.
        repair: Set the Service's `targetPort` to 8080.
      milestones: [{name: requests are answered, when: {stable: requests}}]
      steps:
        - patch: {object: recoup/service/workload, with: {spec: {ports: [{port: 8080, targetPort: 8008}]}}, for: 30m}
    - name: stale-routes
      gameday:
        symptom: Clients of the Service `workload` in the namespace `recoup` receive no responses.
        hints:
          - The Service's endpoints are right, and the pods respond on their pod IPs.
          - On a node, compare `iptables-save` with the pods' addresses.
          - Where does kube-proxy run?
        cause: A node selector took kube-proxy off every node. When the pods were replaced, the nodes kept the old addresses.
        repair: Remove `pool` from the `nodeSelector` of the DaemonSet kube-system/kube-proxy.
      milestones: [{name: requests are answered, when: {stable: requests}}]
      steps:
        - patch: {object: kube-system/daemonset/kube-proxy, with: {spec: {template: {spec: {nodeSelector: {pool: edge}}}}}, for: 30m}
        - wait: 10s
        - killPods: {share: 100%}
    - name: no-dns
      gameday:
        symptom: Applications cannot reach each other, although all of their pods are ready.
        hints:
          - Requests to a Service's address work.
          - Resolve a Service name from inside the cluster.
          - How many DNS pods are running?
        cause: CoreDNS was scaled to zero.
        repair: Scale the Deployment kube-system/coredns up.
      milestones: [{name: names resolve, when: {stable: names}}]
      steps:
        - scale: {object: kube-system/deployment/coredns, replicas: 0, for: 30m}
    - name: kubelet-stopped
      gameday:
        symptom: Rollouts hang. Running pods keep working, but a Deployment that is scaled up does not become ready.
        hints:
          - Look at the nodes.
          - Who reports a node's status?
          - On the node, check the status of the kubelet's systemd unit.
        cause: The kubelet of a worker was stopped.
        repair: Run `systemctl start kubelet` on the node.
      milestones:
        - {name: pods start, when: {stable: converge}}
        - {name: kubelets answer, when: {stable: health/kubelet/*}}
      steps:
        - unit: {unit: kubelet, on: workloadNode, for: 30m}
    - name: scheduler-missing
      gameday:
        symptom: Rollouts hang. Running pods keep working, but a Deployment that is scaled up does not become ready.
        hints:
          - New pods are created. What are their events?
          - Which control plane pods are running?
          - On a control plane node, look into /etc/kubernetes/manifests and around it.
        cause: The scheduler's manifest was moved away on every control plane node, so no pod was scheduled.
        repair: Move kube-scheduler.yaml back into /etc/kubernetes/manifests.
      milestones: [{name: pods start, when: {stable: converge}}]
      steps:
        - manifestRemoved: {pod: kube-scheduler, on: controlPlanes, for: 30m}
    - name: controller-manager-missing
      gameday:
        symptom: Rollouts hang. Running pods keep working, but a Deployment that is scaled up does not become ready.
        hints:
          - Scale a Deployment. Are pods created at all?
          - When were the Leases in kube-system last renewed?
          - On a control plane node, look into /etc/kubernetes/manifests and around it.
        cause: The controller-manager's manifest was moved away on every control plane node, so no controller acted.
        repair: Move kube-controller-manager.yaml back into /etc/kubernetes/manifests.
      milestones: [{name: pods start, when: {stable: converge}}]
      steps:
        - manifestRemoved: {pod: kube-controller-manager, on: controlPlanes, for: 30m}
    - name: firewall
      gameday:
        symptom: Rollouts hang. Running pods keep working, but a Deployment that is scaled up does not become ready.
        hints:
          - A node is not ready, although its kubelet runs.
          - Read the kubelet's log. Does the node reach the API server?
          - On the node, read `iptables -S`.
        cause: A packet filter on a worker dropped its connections to the API server.
        repair: Delete the rules with `iptables -D` on the node.
      milestones: [{name: pods start, when: {stable: converge}}]
      steps:
        - drop: {on: workloadNode, ports: [6443], for: 30m}
