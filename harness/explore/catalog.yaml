# The building blocks of the scenarios of `recoup explore`. src/catalog.rs describes the fields.
#
# Weights default to 10. Faults and canaries that take long have lower weights.

components:
  kubelet:
    weight: 28
    target: worker
    canaries: &pods
      [probes, failing-probes, init-containers, sidecar, finished-pod, node-affinity, static-pod, pod, statefulset, job]
    followedBy: [kubelet, containerd]
    writes:
      - match: {verb: patch, resource: pods, subresource: status}
        after: [job/create, sidecar/recreate, sidecar/delete, sidecar/crash, init-containers/recreate, probes/crash]
      - match: {verb: delete, resource: pods}
        after: [pod/recreate, statefulset/delete-pods, static-pod/update]
      - match: {verb: create, resource: pods}
        after: [static-pod/update]
  containerd:
    weight: 7
    target: worker
    canaries: *pods
    followedBy: [kubelet]
  node:
    weight: 7
    target: worker
    canaries: [probes, init-containers, sidecar, finished-pod, static-pod, statefulset, job, udp]
    followedBy: [kube-controller-manager]
  kube-proxy:
    weight: 10
    target: worker
    canaries: [udp]
    followedBy: [kube-proxy]
  kube-scheduler:
    weight: 9
    target: {leaseHolder: kube-scheduler}
    canaries: [pod, deployment, job]
    followedBy: [kube-scheduler]
    writes:
      - match: {verb: create, resource: pods, subresource: binding}
        after: [pod/compete, deployment/scale-up, job/create-parallel]
  kube-controller-manager:
    weight: 32
    target: {leaseHolder: kube-controller-manager}
    canaries: &controllers
      [probes, deployment, statefulset, daemonset, job, cronjob, quota, owners, custom-resource, manual-endpoints, namespace]
    followedBy: [kube-controller-manager]
    writes:
      - match: {verb: create, resource: pods}
        after: [deployment/scale-up, job/create, job/create-parallel, daemonset/evict, statefulset/delete-pods]
      - match: {verb: delete, resource: pods}
        after: [deployment/scale-down, statefulset/roll-out, statefulset/scale-down, daemonset/roll-out]
      - match: {verb: patch, resource: pods}
        after: [job/create, deployment/relabel-pod, daemonset/orphan-pod]
      - match: {verb: update, resource: jobs, subresource: status}
        after: [job/create, job/create-parallel]
      - match: {verb: [create, update], resource: replicasets, subresource: ""}
        after: [deployment/roll-out]
      - match: {verb: create, resource: controllerrevisions}
        after: [statefulset/roll-out, daemonset/roll-out]
      - match: {verb: [create, update], resource: [endpoints, endpointslices]}
        after: [deployment/add-service, probes/leave-and-rejoin, manual-endpoints/update, manual-endpoints/recreate]
  kube-apiserver:
    weight: 3
    target: controlPlane
    canaries: *controllers
    followedBy: [kubelet]
  etcd:
    weight: 2
    target: raftLeader
    canaries: *controllers
    followedBy: [kubelet]

canaryWeights: {cronjob: 2, custom-resource: 1, namespace: 1, static-pod: 5}

# These canaries have no pods and install instantly, so every scenario of their component includes them.
freeCanaries: [owners, quota, manual-endpoints]

# Changes that a second change of the same canary may follow. Other changes remove objects that it might need.
chainable:
  - probes/crash
  - probes/crash-startup
  - probes/recreate-service
  - probes/leave-and-rejoin
  - init-containers/crash
  - sidecar/crash
  - sidecar/crash-sidecars
  - pod/compete
  - pod/recreate
  - deployment/roll-out
  - deployment/scale-up
  - deployment/scale-down
  - deployment/add-service
  - deployment/recreate-service
  - daemonset/roll-out
  - job/create
  - job/recreate
  - quota/exceed
  - quota/release
  - manual-endpoints/update
  - manual-endpoints/recreate
  - udp/roll-out
  - udp/scale-up
  - udp/scale-down

# The generator picks one value per variable. $COMPONENT, $TARGET and $WRITE come from the component.
variables:
  $SHORT: [4s, 6s, 8s]
  $DELAY: [1s, 3s, 5s]
  $STATUS: [503, 429, 500]
  $SIGNAL: [KILL, TERM]
  $CACHES:
    - [pods]
    - [deployments, replicasets, statefulsets, daemonsets, jobs, cronjobs, controllerrevisions]
    - [jobs, replicasets, endpoints, endpointslices, poddisruptionbudgets, resourcequotas]
    - [services, endpoints, configmaps, podtemplates, persistentvolumeclaims]

faults:
  - name: restart
    components: [kubelet, containerd, kube-proxy, kube-apiserver, etcd]
    weight: 40
    mayFollow: true
    step: &restart {signal: {process: $COMPONENT, on: $TARGET, signal: $SIGNAL}}
  - name: restart
    components: [kube-controller-manager, kube-scheduler]
    mayFollow: true
    step: *restart
  - name: outage
    components: [kubelet, containerd]
    weight: 30
    step: {unit: {unit: $COMPONENT, on: $TARGET, for: $SHORT}}
  - name: outage
    components: [kube-controller-manager, kube-scheduler, kube-apiserver, etcd]
    weight: 6
    step: {staticPod: {pod: $COMPONENT, on: controlPlanes, for: 10s}}
  - name: outage
    components: [kube-proxy]
    step: {containerDown: {process: $COMPONENT, on: $TARGET, for: $SHORT}}
  - name: freeze
    components: [kubelet, containerd, kube-proxy, kube-controller-manager, kube-scheduler, kube-apiserver, etcd]
    weight: 4
    step: {signal: {process: $COMPONENT, on: $TARGET, signal: STOP, for: 6s}}
  - name: cpu-limit
    components: [kube-apiserver, etcd]
    step: {limit: {process: $COMPONENT, on: $TARGET, to: {cpu: 30m}, for: 8s}}
  - name: disconnect
    components: [kube-proxy]
    weight: 2
    step: {disconnect: {process: $COMPONENT, on: $TARGET, for: 35s}}

  - name: reboot
    components: [node]
    weight: 40
    step: {stopNode: {on: $TARGET, for: 5s}}
  - name: loss
    components: [node]
    weight: 4
    step: {stopNode: {on: $TARGET, for: 70s}}
  - name: freeze
    components: [node]
    weight: 4
    step: {pause: {on: $TARGET, for: 8s}}
  - name: partition
    components: [node]
    weight: 4
    step: {drop: {on: $TARGET, ports: [6443], for: 15s}}
  - name: slow-network
    components: [node]
    weight: 4
    step: {slow: {on: $TARGET, ports: [6443], delay: 300ms, for: 10s}}
  - name: cordon
    components: [node]
    weight: 4
    step: {cordon: {on: $TARGET, for: $SHORT}}

  - name: delayed-watches
    components: &clients [kubelet, kube-proxy, kube-controller-manager, kube-scheduler]
    weight: 5
    step: {requests: {of: $COMPONENT, on: $TARGET, watches: {late: $DELAY}, for: 8s}}
  - name: expired-watches
    components: *clients
    weight: 15
    step: {requests: {of: $COMPONENT, on: $TARGET, watches: expired, for: $SHORT}}
  - name: silent-watches
    components: *clients
    weight: 3
    step: {requests: {of: $COMPONENT, on: $TARGET, watches: silent, for: $SHORT}}
  - name: dead-connections
    components: *clients
    weight: 1
    step: {requests: {of: $COMPONENT, on: $TARGET, connections: dead}}
  - name: some-delayed-watches
    components: [kube-controller-manager]
    weight: 20
    step: {requests: {of: $COMPONENT, on: $TARGET, match: {resource: $CACHES}, watches: {late: 4s}, for: 18s}}
  - name: some-expired-watches
    components: [kube-controller-manager]
    step: {requests: {of: $COMPONENT, on: $TARGET, match: {resource: $CACHES}, watches: expired, for: $SHORT}}

  - name: crash-after-write
    components: &writers [kubelet, kube-controller-manager, kube-scheduler]
    step: {requests: {of: $COMPONENT, on: $TARGET, match: $WRITE, kill: afterWrite, within: 15s}}
  - name: lost-responses
    components: *writers
    step: {requests: {of: $COMPONENT, on: $TARGET, match: $WRITE, answer: lost, for: 3s, within: 15s}}
  - name: failed-writes
    components: *writers
    weight: 5
    step: {requests: {of: $COMPONENT, on: $TARGET, match: $WRITE, answer: $STATUS, for: 4s, within: 15s}}
  - name: delayed-writes
    components: *writers
    weight: 5
    step: {requests: {of: $COMPONENT, on: $TARGET, match: $WRITE, delay: $DELAY, for: 6s, within: 15s}}
  - name: delayed-responses
    components: *writers
    weight: 5
    step: {requests: {of: $COMPONENT, on: $TARGET, match: $WRITE, answer: 200, delay: $DELAY, for: 6s, within: 15s}}
