apiVersion: recoup/v1
kind: Experiment
metadata: {name: apiserver/list-storm}
spec:
  hypothesis: >-
    When 30 clients list 20 MiB each just after an API server restarts, no API server is OOM-killed,
    and the API keeps accepting writes.
  profile: ha
  observe: 90s
  milestones:
    - {name: every API server writes, when: {stable: api/write/*/reused}, since: undo, within: 30s}
  assertions:
    # The lists saturate the CPUs for a few seconds. Beyond 10 s, controllers would lose their leases.
    - gap: {of: api/write/*/reused, max: 10s, together: true}
    - comesBack: {within: 60s}
  expects:
    # See apiserver/instance-loss. The restart of another API server is not expected.
    - leaseMoves: any
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: any}
  variants:
    # The load first creates its objects, and begins when the killed server is back.
    - name: safe
      steps:
        - load: {mix: {listPaged: 1}, objects: 100, size: 200Ki, rate: 10/s, after: 20s, for: 3s, timeout: 60s}
        - limit: {process: kube-apiserver, on: controlPlanes, to: {memory: 768Mi}, for: 45s}
        - signal: {process: kube-apiserver, on: controlPlane, signal: KILL}
    # From Kubernetes 1.33 on, servers encode a list item by item, so this passes too.
    - name: unsafe
      steps:
        - load: {mix: {list: 1}, objects: 100, size: 200Ki, rate: 10/s, after: 20s, for: 3s, timeout: 60s}
        - limit: {process: kube-apiserver, on: controlPlanes, to: {memory: 768Mi}, for: 45s}
        - signal: {process: kube-apiserver, on: controlPlane, signal: KILL}
