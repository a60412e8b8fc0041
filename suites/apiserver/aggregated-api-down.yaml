apiVersion: recoup/v1
kind: Experiment
metadata: {name: apiserver/aggregated-api-down}
spec:
  hypothesis: >-
    While an aggregated API has no back end, garbage is collected and Deployments converge; deleted namespaces go within
    a minute after discovery is whole again.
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
    # The evidence: the namespace controller cannot tell whether a namespace still has objects of the missing API.
    - {name: a namespace stays, when: {fails: namespaces}, within: 30s}
    # It retries after a back-off that doubles up to a minute.
    - {name: namespaces go, when: {stable: namespaces}, since: undo, within: 65s}
  assertions:
    # The garbage collector goes on with the kinds that it knows. 10 s allows for a busy machine.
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
    # What the owner of an API with a single back end promises without knowing it: nobody else notices its loss.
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
