# Facilitators only: this file gives every fault away.
apiVersion: recoup/v1
kind: Experiment
metadata: {name: gameday/built-in}
spec:
  hypothesis: The team finds and fixes the fault before the time is up.
  profile: single
  # All scenarios measure the same, so that recoup's own requests give none away. Half an hour needs low rates.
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
        symptom: Clients of the Service `workload` in the namespace `recoup` get no answers.
        hints:
          - The pods are ready, and answer at their own addresses.
          - Look at the Service's EndpointSlices.
          - Compare the Service's selector with the pods' labels.
        cause: The Service's selector had a typo, so it had no endpoints.
        repair: Set the selector to `app=workload` with `kubectl set selector`.
      milestones: [{name: requests are answered, when: {stable: requests}}]
      steps:
        - patch: {object: recoup/service/workload, with: {spec: {selector: {app: worklaod}}}, for: 30m}
    - name: service-port
      gameday:
        symptom: Clients of the Service `workload` in the namespace `recoup` get no answers.
        hints:
          - The Service has endpoints, and connections to it are refused at once.
          - Request a pod at its own address. Which port answers?
          - Compare the Service's `targetPort` with the containers' port.
        cause: The Service led to a port on which no container listens.
        repair: Set the Service's `targetPort` to 8080.
      milestones: [{name: requests are answered, when: {stable: requests}}]
      steps:
        - patch: {object: recoup/service/workload, with: {spec: {ports: [{port: 8080, targetPort: 8008}]}}, for: 30m}
    - name: stale-routes
      gameday:
        symptom: Clients of the Service `workload` in the namespace `recoup` get no answers.
        hints:
          - The Service's endpoints are right, and the pods answer at their own addresses.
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
          - Look a name up from inside the cluster.
          - How many pods has the cluster's DNS?
        cause: CoreDNS was scaled to zero.
        repair: Scale the Deployment kube-system/coredns up.
      milestones: [{name: names resolve, when: {stable: names}}]
      steps:
        - scale: {object: kube-system/deployment/coredns, replicas: 0, for: 30m}
    - name: kubelet-stopped
      gameday:
        symptom: Releases hang. What is running keeps working, but a Deployment that is scaled up does not become ready.
        hints:
          - Look at the nodes.
          - Who reports a node's status?
          - On the node, ask systemd about the kubelet.
        cause: The kubelet of a worker was stopped.
        repair: Run `systemctl start kubelet` on the node.
      milestones:
        - {name: pods start, when: {stable: converge}}
        - {name: kubelets answer, when: {stable: health/kubelet/*}}
      steps:
        - unit: {unit: kubelet, on: workloadNode, for: 30m}
    - name: scheduler-missing
      gameday:
        symptom: Releases hang. What is running keeps working, but a Deployment that is scaled up does not become ready.
        hints:
          - New pods are created. What are their events?
          - Which pods of the control plane run?
          - On a control plane, look into /etc/kubernetes/manifests and around it.
        cause: The scheduler's manifest was moved away on every control plane, so no pod got a node.
        repair: Move kube-scheduler.yaml back into /etc/kubernetes/manifests.
      milestones: [{name: pods start, when: {stable: converge}}]
      steps:
        - manifestRemoved: {pod: kube-scheduler, on: controlPlanes, for: 30m}
    - name: controller-manager-missing
      gameday:
        symptom: Releases hang. What is running keeps working, but a Deployment that is scaled up does not become ready.
        hints:
          - Scale a Deployment. Are pods created at all?
          - When were the Leases in kube-system last renewed?
          - On a control plane, look into /etc/kubernetes/manifests and around it.
        cause: The controller-manager's manifest was moved away on every control plane, so no controller acted.
        repair: Move kube-controller-manager.yaml back into /etc/kubernetes/manifests.
      milestones: [{name: pods start, when: {stable: converge}}]
      steps:
        - manifestRemoved: {pod: kube-controller-manager, on: controlPlanes, for: 30m}
    - name: firewall
      gameday:
        symptom: Releases hang. What is running keeps working, but a Deployment that is scaled up does not become ready.
        hints:
          - A node is not ready, although its kubelet runs.
          - Read the kubelet's log. Does the node reach the API server?
          - On the node, read `iptables -S`.
        cause: A packet filter on a worker dropped its connections to the API server.
        repair: Delete the rules with `iptables -D` on the node.
      milestones: [{name: pods start, when: {stable: converge}}]
      steps:
        - drop: {on: workloadNode, ports: [6443], for: 30m}
