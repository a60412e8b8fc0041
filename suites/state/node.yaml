apiVersion: recoup/v1
kind: Experiment
metadata: {name: state/node}
spec:
  hypothesis: >-
    When a worker reboots, its pods initialize again in the right order. While it is lost, its pods leave their
    Services and are evicted on time.
  profile: ha
  baseline: 4s
  probes:
    metrics: {enabled: false}
  variants:
    - name: restart
      canaries: [probes, init-containers, sidecar, finished-pod, static-pod, udp]
      steps:
        - stopNode: {on: worker, for: 5s}
    - name: changes-while-down
      canaries: [pod, deployment, statefulset, job]
      steps:
        - stopNode: {on: worker, for: 5s}
        - change: [pod/delete, deployment/roll-out, statefulset/delete-pods, job/create]
    # The node is tainted after 35 to 60 s, so the controller-manager restarts while a toleration of 50 s runs.
    # The node stays off until even a restarted timer has expired.
    - name: second-fault
      canaries: [pod, deployment, cronjob]
      steps:
        - stopNode: {on: worker, for: 190s}
        - wait: 70s
        - signal: {process: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, signal: KILL}
