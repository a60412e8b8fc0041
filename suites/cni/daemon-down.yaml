apiVersion: recoup/v1
kind: Experiment
metadata: {name: cni/daemon-down}
spec:
  hypothesis: >-
    While the CNI daemon on one worker is frozen, pods on different workers still reach each other. Killed pods are
    replaced in time, and their replacements are reachable too.
  profile: ha
  workload: {replicas: 6}
  probes:
    mesh: {enabled: true}
  observe: 60s
  milestones:
    # Some network plugins, such as Cilium's, start no pod on this worker until their daemon continues after 30 s.
    - {name: pods replaced, when: replaced, within: 60s}
  assertions:
    # Until kube-proxy updates its routes, requests still go to the addresses of killed pods.
    - gap: {of: workload/service/*, max: 5s}
    # With a stale route, only some requests fail, which `gap` tolerates for a while. kube-proxy's `minSyncPeriod` may
    # be 10 s. On the target worker, the frozen daemon itself may route requests to Services, as Cilium's does.
    - succeeds: {of: workload/service/@others, after: 12s, share: 0.9}
    - gap: {of: api/write/lb/reused, max: 3s}
    # Includes requests between pods. All pods of a worker take turns, also those that were created during the fault.
    - mesh: {expect: unchanged}
  variants:
    - name: default
      steps:
        - signal: {process: pod-network-daemon, on: workloadNode, signal: STOP, for: 30s}
        - wait: 10s
        # More than the three pods on the other worker, so that the target worker also has to start a pod.
        - killPods: {count: 4}
