apiVersion: recoup/v1
kind: Experiment
metadata: {name: dns/pod-loss}
spec:
  hypothesis: When a cluster DNS pod is deleted, names resolve from every worker throughout, and the pod is replaced.
  profile: ha
  baseline: 5s
  streams:
    names: {dns: workload.recoup.svc.cluster.local, period: 100ms}
  observe: 60s
  milestones:
    # The readiness probe of CoreDNS runs every 10 s.
    - {name: pod replaced, when: replaced, within: 40s}
  assertions:
    # kube-proxy drops the pod within a second; until then, some lookups go to it.
    - gap: {of: names, max: 2s}
  variants:
    - name: safe
      steps:
        - killPods: {of: {namespace: kube-system, labels: {k8s-app: kube-dns}}, count: 1}
    # This happens if all replicas run on one node, or run out of memory together.
    - name: unsafe
      steps:
        - killPods: {of: {namespace: kube-system, labels: {k8s-app: kube-dns}}, share: 100%}
