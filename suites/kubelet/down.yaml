apiVersion: recoup/v1
kind: Experiment
metadata: {name: kubelet/down}
spec:
  hypothesis: >-
    When a kubelet stops, its node becomes NotReady, its pods are replaced on other nodes while the old copies keep
    serving, and the old copies are removed soon after the kubelet returns.
  profile: ha
  # The default is 300 s; 15 s shortens the experiment and changes nothing else. See
  # <https://github.com/kubernetes/kubernetes/blob/master/plugin/pkg/admission/defaulttolerationseconds/admission.go>.
  workload: {replicas: 2, tolerationSeconds: 15}
  observe: 90s
  untilReached: true
  milestones:
    - {name: kubelet silent, when: {fails: health/kubelet/@target}}
    - {name: node not ready, when: notReady}
    - {name: node tainted, when: tainted}
    - {name: pod evicted, when: evicted}
    - {name: pod replaced, when: replaced, beforeUndo: true}
    - {name: node ready, when: ready, since: undo}
    # The returned kubelet learns that the pod was deleted, and stops it.
    - {name: old copy gone, when: staleGone, since: undo}
  assertions:
    # Containers keep running without the kubelet, so there are two copies of the pod.
    - succeeds: {of: workload/pod/@target, share: 0.99}
    # Both copies respond while the routes change from one to the other.
    - gap: {of: workload/service/@others, max: 3s}
    - gap: {of: api/write/lb/reused, max: 3s}
  variants:
    - name: default
      steps:
        # Eviction takes at most 60 s + 5 s + 15 s; then the replacement runs while the old copy still does.
        - unit: {unit: kubelet, on: workloadNode, for: 115s}
