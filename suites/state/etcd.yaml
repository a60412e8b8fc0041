apiVersion: recoup/v1
kind: Experiment
metadata: {name: state/etcd}
spec:
  hypothesis: >-
    When etcd restarts, running pods are not affected, and every change from before or during the outage is completed
    afterwards.
  profile: ha
  baseline: 4s
  probes:
    metrics: {enabled: false}
  variants:
    - name: restart
      canaries: [probes, deployment, statefulset, job]
      steps:
        - change: [deployment/roll-out, statefulset/roll-out, job/create]
        - signal: {process: etcd, on: raftLeader, signal: KILL}
    - name: changes-while-down
      canaries: [probes, deployment, owners, manual-endpoints]
      steps:
        - staticPod: {pod: etcd, on: controlPlanes, for: 6s}
        - change: [probes/crash, deployment/add-service, owners/delete, manual-endpoints/update]
    - name: second-fault
      canaries: [deployment, job, owners]
      steps:
        - signal: {process: etcd, on: raftLeader, signal: KILL}
        - change: [deployment/roll-out, job/create, owners/delete]
        - signal: {process: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, signal: KILL}
