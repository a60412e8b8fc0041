apiVersion: recoup/v1
kind: Experiment
metadata: {name: kube-proxy/down}
spec:
  hypothesis: >-
    While kube-proxy on one worker is frozen, killed or disconnected from the API server, only this worker still routes
    requests to a pod that was replaced, even if a pod of another Service has reused its IP address; its routes are correct
    again soon afterwards.
  profile: ha
  baseline: 5s
  observe: 60s
  milestones:
    - {name: pod deleted, when: deleted}
    # The pod is deleted 3 s after the fault and terminates within seconds; every other request still goes to it.
    - {name: stale route met, when: {fails: workload/service/@target}}
    - {name: pod replaced, when: replaced}
    - {name: routes right again, when: {stable: workload/service/@target}, since: undo}
  assertions:
    # The other worker updates its routes, but the deleted pod stops responding about 1 s before that.
    - gap: {of: workload/service/@others, max: 5s}
    # With a stale route, only every other request fails, which `gap` tolerates for a while. The pod is deleted at most
    # 6 s after the fault, and kube-proxy's `minSyncPeriod` may be 10 s.
    - succeeds: {of: workload/service/@others, after: 16s, share: 0.9}
    - gap: {of: api/write/lb/reused, max: 3s}
  variants:
    - name: frozen
      milestones:
        - {name: kube-proxy silent, when: {fails: health/kube-proxy/@target}}
      steps:
        # kube-proxy's watches survive a freeze of 30 s.
        - signal: {process: kube-proxy, on: worker, signal: STOP, for: 30s}
        - wait: 3s
        # Only one of the two pods, so that the other worker still has one to route to.
        - deletePods: {count: 1, within: 20s}
    - name: killed
      milestones:
        - {name: kube-proxy silent, when: {fails: health/kube-proxy/@target}}
      steps:
        - containerDown: {process: kube-proxy, on: worker, for: 30s}
        - wait: 3s
        - deletePods: {count: 1, within: 20s}
    - name: disconnected
      assertions:
        # kube-proxy keeps running, and does not notice that its watches receive no events.
        - succeeds: {of: health/kube-proxy/@target, share: 0.9}
      steps:
        - disconnect: {process: kube-proxy, on: worker, for: 40s}
        - wait: 3s
        - deletePods: {count: 1, within: 20s}
    - name: address-reused
      milestones:
        - {name: last response of another Service's pod, when: {lastWrongAnswer: workload/service/@target}, since: undo}
      steps:
        - signal: {process: kube-proxy, on: worker, signal: STOP, for: 45s}
        - wait: 3s
        # In kind, a node reuses a pod IP after about 250 new pods. recoup makes the node assign it to the next pod.
        - deletePods: {count: 1, within: 30s, reuseAddress: true}
