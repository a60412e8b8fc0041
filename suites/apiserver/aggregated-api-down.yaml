apiVersion: recoup/v1
kind: Experiment
metadata: {name: apiserver/aggregated-api-down}
spec:
  hypothesis: >-
    While an aggregated API has no backend, garbage collection works and Deployments converge. Terminating namespaces are
    removed within a minute after API discovery recovers.
  profile: ha
  probes:
    convergence: {enabled: true}
  streams:
    garbage: {delete: owner}
    namespaces: {delete: namespace}
  # The deletion of a namespace takes at least 5 s.
  baseline: 20s
  observe: 75s
  milestones:
    # Proves that the fault works: the namespace controller cannot tell whether objects of the missing API remain.
    - {name: a namespace stays, when: {fails: namespaces}, within: 30s}
    # The namespace controller retries with a back-off that doubles up to a minute.
    - {name: namespaces go, when: {stable: namespaces}, since: undo, within: 65s}
  assertions:
    # The garbage collector continues with the kinds that it knows. 10 s allows for a busy host.
    - gap: {of: garbage, max: 10s}
    - gap: {of: converge, max: 15s}
    - gap: {of: api/write/lb/reused, max: 3s}
  variants:
    - name: safe
      steps:
        - apply:
            for: 30s
            ready: false
            objects:
              - apiVersion: apiregistration.k8s.io/v1
                kind: APIService
                metadata: {name: v1.down.recoup.dev}
                spec:
                  group: down.recoup.dev
                  version: v1
                  service: {namespace: recoup, name: no-back-end}
                  insecureSkipTLSVerify: true
                  groupPriorityMinimum: 100
                  versionPriority: 100
    # Asserts that losing the API's only backend affects nothing else. This fails, because namespace deletion blocks.
    - name: unsafe
      steps:
        - apply:
            for: 30s
            ready: false
            objects:
              - apiVersion: apiregistration.k8s.io/v1
                kind: APIService
                metadata: {name: v1.down.recoup.dev}
                spec:
                  group: down.recoup.dev
                  version: v1
                  service: {namespace: recoup, name: no-back-end}
                  insecureSkipTLSVerify: true
                  groupPriorityMinimum: 100
                  versionPriority: 100
      assertions:
        - gap: {of: namespaces, max: 20s}
