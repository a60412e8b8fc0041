# What the complete pass of `recoup explore` tests. src/pass/definition.rs describes the fields.
#
# The requests are not listed, because the pass learns them. `pod/compete` is missing, because its copies would compete
# with each other.

components:
  - name: kube-controller-manager
    simulatesPods: true
    down: {staticPod: {pod: kube-controller-manager, on: controlPlanes}}
    changes:
      - deployment
      - statefulset
      - daemonset
      - min-ready
      - job
      - suspended-job
      - running-job
      - missed-cronjob
      - owners
      - cascade
      - custom-resource
      - namespace
      - quota
      - backend
      - manual-endpoints
      - probes/recreate
      - probes/relabel
      - probes/leave-and-rejoin
      - volumes
      - pvc-retention
      - service-account
  - name: kube-scheduler
    simulatesPods: true
    down: {staticPod: {pod: kube-scheduler, on: controlPlanes}}
    changes: [preemption, pod/recreate, pod/move, job/create-parallel, volumes/use-ephemeral]
  - name: kube-proxy
    down: {containerDown: {process: kube-proxy, on: worker}}
    changes: [udp]
  - name: kubelet
    down: {unit: {unit: kubelet, on: worker}}
    changes:
      - probes/crash
      - probes/crash-startup
      - init-containers
      - sidecar
      - node-affinity
      - static-pod
      - pod/delete
      - pod/recreate
      - pod/move
      - job/create

# The second change reverts the first one, repeats it, or replaces its object. The final state must not depend on whether
# the component has finished the first change. For example, a quota may reject an object until it has counted a deletion.
secondChanges:
  deployment/scale-up: [scale-down]
  deployment/scale-down: [scale-up]
  deployment/roll-out: [recreate]
  deployment/orphan-pod: [delete]
  deployment/recreate-service: [delete-service]
  statefulset/roll-out: [scale-down]
  statefulset/delete-pods: [recreate]
  daemonset/roll-out: [recreate]
  daemonset/orphan-pod: [recreate]
  min-ready/roll-out-deployment: [roll-out-deployment]
  min-ready/roll-out-statefulset: [roll-out-statefulset]
  min-ready/roll-out-daemonset: [roll-out-daemonset]
  suspended-job/resume: [replace]
  running-job/suspend: [resume, recreate]
  running-job/recreate: [suspend]
  owners/delete: [delete-both]
  backend/delete-service: [recreate-service]
  backend/change-selector: [restore-selector]
  backend/recreate-quota: [recreate-quota]
  manual-endpoints/update: [recreate, delete]
  manual-endpoints/delete: [recreate]
  probes/relabel: [recreate]
  volumes/release: [delete-mounted]
  pvc-retention/scale-down: [scale-back]
  service-account/add-token: [delete]
  preemption/preempt: [replace]
  preemption/queue: [delete]
  pod/delete: [recreate]
  pod/recreate: [move]
  sidecar/crash: [recreate]
  static-pod/update: [update]
