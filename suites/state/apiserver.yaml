apiVersion: recoup/v1
kind: Experiment
metadata: {name: state/apiserver}
spec:
  hypothesis: >-
    When the API servers restart, running pods are not affected, and every change from before or during the outage is
    completed afterwards.
  profile: ha
  baseline: 4s
  probes:
    metrics: {enabled: false}
  variants:
    - name: restart
      canaries: [probes, deployment, job, owners, udp]
      steps:
        - change: [deployment/roll-out, job/create]
        - signal: {process: kube-apiserver, on: controlPlane, signal: KILL}
    # The container crashes during the outage. The other changes are retried, and arrive when the API servers start.
    - name: changes-while-down
      canaries: [probes, deployment, owners, quota]
      steps:
        - staticPod: {pod: kube-apiserver, on: controlPlanes, for: 6s}
        - change: [probes/crash, deployment/add-service, owners/delete, quota/exceed]
    # A kubelet restarts, and cannot list its pods.
    - name: second-fault
      canaries: [init-containers, statefulset, static-pod]
      steps:
        - staticPod: {pod: kube-apiserver, on: controlPlanes, for: 6s}
        - signal: {process: kubelet, on: worker, signal: KILL}
