apiVersion: recoup/v1
kind: Experiment
metadata: {name: state/controller-manager}
spec:
  hypothesis: >-
    When the controller-manager restarts, has a stale cache or fails to write, every controller converges to the
    desired state, and none does its work twice.
  profile: ha
  baseline: 4s
  probes:
    metrics: {enabled: false}
  variants:
    - name: restart
      canaries: [deployment, statefulset, daemonset, job, quota, owners, custom-resource, manual-endpoints]
      steps:
        - change: [deployment/roll-out, job/create]
        - signal: {process: kube-controller-manager, on: {leaseHolder: kube-controller-manager}, signal: KILL}
    - name: changes-while-down
      canaries: [deployment, statefulset, quota, owners, custom-resource, manual-endpoints, namespace]
      steps:
        - staticPod: {pod: kube-controller-manager, on: controlPlanes, for: 10s}
        - change: [deployment/evict, statefulset/scale-down, quota/exceed, manual-endpoints/update]
        - change: [owners/recreate, custom-resource/delete, namespace/delete]
    # The controller-manager starts while one kind cannot be listed, because its conversion webhook does not exist.
    - name: second-fault
      canaries: [deployment, owners, custom-resource, quota]
      steps:
        - staticPod: {pod: kube-controller-manager, on: controlPlanes, for: 10s}
        - patch:
            object: customresourcedefinition/canaries.canaries.recoup.dev
            type: merge
            with:
              spec:
                versions:
                  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
                  - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object}}}
                conversion:
                  strategy: Webhook
                  webhook:
                    conversionReviewVersions: [v1]
                    clientConfig: {service: {namespace: recoup-canaries, name: missing}}
        - change: [owners/delete, deployment/scale-up]
    # The controllers see pods on time, but their own writes late.
    - name: delayed-watch
      canaries: [probes, deployment, daemonset, job]
      steps:
        - requests:
            of: kube-controller-manager
            match: {resource: [jobs, endpoints, endpointslices, replicasets, daemonsets]}
            watches: {late: 5s}
            for: 22s
        - change: [probes/leave-and-rejoin, deployment/roll-out, daemonset/roll-out, job/create]
    - name: delayed-pod-watch
      canaries: [deployment, statefulset, job]
      steps:
        - requests: {of: kube-controller-manager, match: {resource: pods}, watches: {late: 4s}, for: 12s}
        - change: [deployment/evict, deployment/scale-up, statefulset/roll-out, job/create]
    - name: expired-watch
      canaries: [deployment, statefulset, quota, owners, manual-endpoints]
      steps:
        - requests: {of: kube-controller-manager, watches: expired, for: 6s}
        - change: [deployment/evict, statefulset/delete-pods, quota/release, owners/delete, manual-endpoints/delete]
    # The informers relist, and see the deletion and the creation as one update.
    - name: recreated-owner
      canaries: [owners, daemonset]
      steps:
        - requests: {of: kube-controller-manager, watches: expired, for: 6s}
        - change: [owners/recreate, daemonset/recreate]
    # No later event follows the failed writes, so only a retry can finish the rollout.
    - name: failed-write
      canaries: [deployment]
      steps:
        - requests:
            of: kube-controller-manager
            match: {verb: update, resource: replicasets, subresource: "", namespace: recoup-canaries}
            answer: 500
            for: 8s
        - change: [deployment/roll-out]
    # No fault: the StatefulSet is scaled up while the PVC of its old pod is still being deleted.
    - name: stale-pvc
      canaries: [pvc-retention]
      steps:
        - change: [pvc-retention/scale-down]
        - change: [pvc-retention/scale-back]
