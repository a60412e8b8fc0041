# The canaries, and the changes that the step `change` can make to them. `Operation` in
# harness/model/src/state/canaries.rs describes the operations.
#
# recoup adds the namespace, the image, the command and the journal to each manifest. A pod runs on ${NODE}, unless its
# spec lists other `nodes`. ${KIND/NAME#POINTER} is a field of an object that already exists.

probes:
  description: A pod with a readiness probe behind a Service, and a pod whose startup probe passes only during startup.
  install:
    - create: &readiness
        apiVersion: v1
        kind: Pod
        metadata: {name: readiness, labels: {app: readiness, serves: "true"}}
        spec:
          containers:
            - &server
              name: app
              args: [--http=8080]
              readinessProbe: {httpGet: {path: /ready, port: 8080}, periodSeconds: 2, timeoutSeconds: 10}
    - create:
        apiVersion: v1
        kind: Pod
        metadata: {name: startup, labels: {app: startup}}
        spec:
          containers:
            - <<: *server
              startupProbe: {httpGet: {path: /startup, port: 8080}, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 4}
    - create: &readiness-service
        apiVersion: v1
        kind: Service
        metadata: {name: readiness}
        spec: {selector: {app: readiness, serves: "true"}, ports: [{port: 8080}]}
  changes:
    crash: [{crash: readiness}]
    crash-startup: [{crash: startup}]
    recreate: [{recreate: *readiness}]
    recreate-service: [{recreate: *readiness-service}]
    relabel:
      - patch: [Pod/readiness, {metadata: {labels: {serves: "false"}}}]
    leave-and-rejoin:
      - patch: [Pod/readiness, {metadata: {labels: {serves: "false"}}}]
      - wait: 2s
      - patch: [Pod/readiness, {metadata: {labels: {serves: "true"}}}]

failing-probes:
  description: A pod whose readiness probe never passes, and a pod whose startup probe never passes.
  install:
    - create:
        apiVersion: v1
        kind: Pod
        metadata: {name: never-ready, labels: &never-ready {app: never-ready, recoup.dev/never-ready: "true"}}
        spec: {containers: [{name: app, readinessProbe: {tcpSocket: {port: 1}}}]}
    - create:
        apiVersion: v1
        kind: Pod
        metadata: {name: never-started, labels: *never-ready}
        spec: {containers: [{name: app, startupProbe: {tcpSocket: {port: 1}, failureThreshold: 100000}}]}

init-containers:
  description: A pod with two init containers.
  install:
    - create: &init
        apiVersion: v1
        kind: Pod
        metadata: {name: init, labels: {app: init}}
        spec:
          initContainers: [{name: first, args: [--run-for=3s]}, {name: second, args: [--run-for=100ms]}]
          containers: [{name: app}]
  changes:
    crash: [{crash: init}]
    delete: [{delete: Pod/init}]
    recreate: [{recreate: *init}]

sidecar:
  description: A pod with an init container and two sidecars, one of which has a startup probe.
  install:
    - create: &sidecar
        apiVersion: v1
        kind: Pod
        metadata: {name: sidecar, labels: {app: sidecar}}
        spec:
          initContainers:
            - {name: logger, restartPolicy: Always}
            - {name: setup, args: [--run-for=3s]}
            - name: proxy
              restartPolicy: Always
              args: [--http=8081]
              startupProbe: {httpGet: {path: /startup, port: 8081}, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 30}
          containers: [{name: app}]
  changes:
    crash: [{crash: sidecar}]
    crash-sidecars: [{crashSidecars: sidecar}]
    delete: [{delete: Pod/sidecar}]
    recreate: [{recreate: *sidecar}]

finished-pod:
  description: A pod that has succeeded, and an older pod that has since taken over its host port.
  install:
    - create:
        apiVersion: v1
        kind: Pod
        metadata: {name: successor, labels: {app: successor}}
        spec:
          schedulingGates: [{name: recoup.dev/queue}]
          containers: [{name: app, ports: &exclusive [{containerPort: 10904, hostPort: 10904}]}]
    # Creation timestamps have a resolution of one second.
    - wait: 1s
    - create:
        apiVersion: v1
        kind: Pod
        metadata: {name: finished, labels: {app: finished}}
        spec: {restartPolicy: Never, containers: [{name: app, args: [--run-for=100ms], ports: *exclusive}]}
    - awaitPod: finished
    - patch: [Pod/successor, {spec: {schedulingGates: null}}]

node-affinity:
  description: A pod that requires a label of its node.
  nodeLabels: &label {recoup.dev/canaries: "true"}
  install:
    # The kubelet rejects the pod if it has not seen the label yet.
    - wait: 1s
    - create:
        apiVersion: v1
        kind: Pod
        metadata: {name: affinity, labels: {app: affinity}}
        spec: {nodeSelector: *label, containers: [{name: app}]}
  changes:
    remove-label:
      - patch: ["Node/${NODE}", {metadata: {labels: {recoup.dev/canaries: null}}}]

static-pod:
  description: A static pod. It runs only on kind.
  install:
    - staticPod: &static
        apiVersion: v1
        kind: Pod
        metadata: {name: static, labels: {app: static}, annotations: {recoup.dev/created: "${NOW}"}}
        spec: {containers: [{name: app}]}
    - awaitPod: static
  changes:
    crash: [{crash: static}]
    remove: [{staticPod: null}]
    update: [{staticPod: *static}]

pod:
  description: A pod without a controller, which tolerates an unreachable node for 50 s.
  install:
    - create: &bare
        apiVersion: v1
        kind: Pod
        metadata: {name: bare, labels: {app: bare}}
        spec:
          containers: [{name: app}]
          tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 50}]
  changes:
    delete: [{delete: Pod/bare}]
    recreate: [{recreate: *bare}]
    move:
      - recreate:
          <<: *bare
          spec: {nodeName: "${OTHER_NODE}", nodes: ["${OTHER_NODE}"], containers: [{name: app}]}
    # Only one of these pods fits on the node. They request ephemeral storage, which other pods rarely do.
    compete:
      - create: &large
          apiVersion: v1
          kind: Pod
          metadata: {name: large-1, labels: &competing {app: large, recoup.dev/may-stay-pending: "true"}}
          spec:
            containers: [{name: app, resources: {requests: {cpu: 10m, memory: 16Mi, ephemeral-storage: "${MOST_STORAGE}"}}}]
      - create: {<<: *large, metadata: {name: large-2, labels: *competing}}

deployment:
  description: A Deployment of two pods with a Service and a PodDisruptionBudget.
  install:
    - create: &web
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: web}
        spec:
          replicas: 2
          selector: {matchLabels: {app: web}}
          strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
          template:
            metadata: {labels: {app: web}}
            spec: {nodes: &both ["${NODE}", "${OTHER_NODE}"], containers: [*server]}
    - create: &web-service
        apiVersion: v1
        kind: Service
        metadata: {name: web}
        spec: {selector: {app: web}, ports: [{port: 8080}]}
    - create:
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata: {name: web}
        spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}
  changes:
    roll-out:
      - patch: [Deployment/web, &rollout {spec: {template: {metadata: {annotations: {recoup.dev/revision: "${NOW}"}}}}}]
    scale-up:
      - patch: [Deployment/web, {spec: {replicas: 3}}]
    scale-down:
      - patch: [Deployment/web, {spec: {replicas: 1}}]
    evict: [{evict: web}]
    relabel-pod:
      - patchPod: [web, &released {metadata: {labels: {app: released}}}]
    orphan-pod:
      - patchPod: [web, &orphaned {metadata: {ownerReferences: null}}]
    delete: [{delete: Deployment/web}]
    recreate: [{recreate: *web}]
    recreate-service: [{recreate: *web-service}]
    delete-service: [{delete: Service/web}]
    add-service:
      - create: {<<: *web-service, metadata: {name: "web-${NOW}"}}

statefulset:
  description: A StatefulSet of two pods, each with a PVC.
  # The volumes need no provisioner, and nothing is written to them.
  clusterObjects:
    - apiVersion: v1
      kind: PersistentVolume
      metadata: {name: recoup-canaries-0}
      spec: &volume
        capacity: {storage: 1Mi}
        accessModes: [ReadWriteOnce]
        hostPath: {path: /tmp, type: Directory}
        claimRef: {namespace: recoup-canaries, name: data-db-0}
    - apiVersion: v1
      kind: PersistentVolume
      metadata: {name: recoup-canaries-1}
      spec: {<<: *volume, claimRef: {namespace: recoup-canaries, name: data-db-1}}
  install:
    - create: &db
        apiVersion: apps/v1
        kind: StatefulSet
        metadata: {name: db}
        spec:
          replicas: 2
          serviceName: db
          selector: {matchLabels: {app: db}}
          template:
            metadata: {labels: {app: db}}
            spec: {nodes: *both, containers: [{name: app, volumeMounts: [{name: data, mountPath: /data, readOnly: true}]}]}
          volumeClaimTemplates:
            - metadata: {name: data}
              spec: {storageClassName: "", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
  changes:
    roll-out:
      - patch: [StatefulSet/db, *rollout]
    delete-pods: [{delete: Pod/db-1}, {delete: Pod/db-0}]
    scale-down:
      - patch: [StatefulSet/db, {spec: {replicas: 0}}]
    orphan-pod:
      - patchPod: [db, *orphaned]
    recreate: [{recreate: *db}]

daemonset:
  description: A DaemonSet on two nodes.
  install:
    - create: &daemon
        apiVersion: apps/v1
        kind: DaemonSet
        metadata: {name: daemon}
        spec:
          selector: {matchLabels: {app: daemon}}
          template:
            metadata: {labels: {app: daemon}}
            spec: {nodes: *both, containers: [{name: app}]}
  changes:
    roll-out:
      - patch: [DaemonSet/daemon, *rollout]
    evict: [{evict: daemon}]
    relabel-pod:
      - patchPod: [daemon, *released]
    orphan-pod:
      - patchPod: [daemon, *orphaned]
    recreate: [{recreate: *daemon}]

job:
  description: A Job that has completed.
  install:
    - create: &job
        apiVersion: batch/v1
        kind: Job
        metadata: {name: job}
        spec:
          completions: 1
          template: &job-pod
            metadata: {labels: {app: job}}
            spec: {restartPolicy: Never, containers: [{name: app, args: [--run-for=1s]}]}
  changes:
    create:
      - create: {<<: *job, metadata: {name: "job-${NOW}"}}
    create-parallel:
      - create: {<<: *job, metadata: {name: "job-parallel-${NOW}"}, spec: {completions: 3, parallelism: 2, template: *job-pod}}
    recreate: [{recreate: *job}]
    # The second deletion interrupts a running Job.
    recreate-twice: [{recreate: *job}, {wait: 1s}, {recreate: *job}]

cronjob:
  description: A CronJob that forbids concurrency, and whose Job runs for longer than its period of one minute.
  install:
    - create:
        apiVersion: batch/v1
        kind: CronJob
        metadata: {name: cron}
        spec:
          schedule: "* * * * *"
          concurrencyPolicy: Forbid
          jobTemplate:
            spec:
              template:
                metadata: {labels: {app: cron}}
                spec: {nodes: ["${OTHER_NODE}"], restartPolicy: OnFailure, containers: [{name: app, args: [--run-for=150s]}]}

quota:
  description: A ResourceQuota that allows two PodTemplates, of which one exists.
  install:
    - create: &template
        apiVersion: v1
        kind: PodTemplate
        metadata: {name: first}
        template: {spec: {containers: [{name: app}]}}
    # The quota controller counts from its cache.
    - wait: 1s
    - create:
        apiVersion: v1
        kind: ResourceQuota
        metadata: {name: quota}
        spec: {hard: {count/podtemplates: "2"}}
  changes:
    exceed:
      - tryCreate: {<<: *template, metadata: {name: second}}
      - tryCreate: {<<: *template, metadata: {name: third}}
    release: [{delete: PodTemplate/first}]

owners:
  description: A ConfigMap with one owner, and a ConfigMap with two owners.
  install:
    - create: &owner {apiVersion: v1, kind: ConfigMap, metadata: {name: owner}}
    - create: {apiVersion: v1, kind: ConfigMap, metadata: {name: co-owner}}
    - create:
        apiVersion: v1
        kind: ConfigMap
        metadata:
          name: dependent
          ownerReferences:
            - &reference {apiVersion: v1, kind: ConfigMap, name: owner, uid: "${ConfigMap/owner#/metadata/uid}"}
    - create:
        apiVersion: v1
        kind: ConfigMap
        metadata:
          name: shared
          ownerReferences:
            - *reference
            - &co-reference {apiVersion: v1, kind: ConfigMap, name: co-owner, uid: "${ConfigMap/co-owner#/metadata/uid}"}
  changes:
    delete: [{delete: ConfigMap/owner}]
    delete-both: [{delete: ConfigMap/owner}, {delete: ConfigMap/co-owner}]
    recreate: [{recreate: *owner}]
    transfer:
      - patch: [ConfigMap/dependent, {metadata: {ownerReferences: [*co-reference]}}]
      - delete: ConfigMap/owner

custom-resource:
  description: A CRD with one object, which owns a ConfigMap.
  clusterObjects:
    - apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: canaries.canaries.recoup.dev}
      spec:
        group: canaries.recoup.dev
        scope: Namespaced
        names: {plural: canaries, kind: Canary}
        versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
  install:
    - create: {apiVersion: canaries.recoup.dev/v1, kind: Canary, metadata: {name: custom}}
    - create:
        apiVersion: v1
        kind: ConfigMap
        metadata:
          name: custom
          ownerReferences:
            - {apiVersion: canaries.recoup.dev/v1, kind: Canary, name: custom, uid: "${Canary/custom#/metadata/uid}"}
  changes:
    delete: [{delete: Canary/custom}]

manual-endpoints:
  description: A Service without a selector. Its endpoint is a documentation address, to which nothing is sent.
  install:
    - create: {apiVersion: v1, kind: Service, metadata: {name: manual}, spec: {ports: [{port: 80}]}}
    - create: &manual
        apiVersion: v1
        kind: Endpoints
        metadata: {name: manual}
        subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 80}]}]
  changes:
    update:
      - patch: [Endpoints/manual, {subsets: [{addresses: [{ip: 192.0.2.2}], ports: [{port: 80}]}]}]
    delete: [{delete: Endpoints/manual}]
    recreate:
      - recreate: {<<: *manual, subsets: [{addresses: [{ip: 192.0.2.3}], ports: [{port: 80}]}]}

udp:
  description: A client with twelve steady UDP flows to a Service that has two pods.
  install:
    - create:
        apiVersion: v1
        kind: Service
        metadata: {name: udp}
        spec: {selector: {app: udp}, ports: [{port: 10903, protocol: UDP}]}
    - create:
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: udp}
        spec:
          replicas: 2
          selector: {matchLabels: {app: udp}}
          template:
            metadata: {labels: {app: udp}}
            spec: {nodes: ["${OTHER_NODE}"], containers: [{name: app, args: [--udp-server]}]}
    - awaitPod: udp
    - create:
        apiVersion: v1
        kind: Pod
        metadata: {name: udp-client, labels: {app: udp-client}}
        spec: {containers: [{name: app, args: ["--udp-client=${Service/udp#/spec/clusterIP}"]}]}
  changes:
    roll-out:
      - patch: [Deployment/udp, *rollout]
    scale-to-zero:
      - patch: [Deployment/udp, {spec: {replicas: 0}}]
    scale-up:
      - patch: [Deployment/udp, {spec: {replicas: 3}}]
    scale-down:
      - patch: [Deployment/udp, {spec: {replicas: 1}}]
    evict: [{evict: udp}]
    relabel-pod:
      - patchPod: [udp, *released]

namespace:
  description: A second namespace with a ConfigMap, and a pod that takes 5 s to shut down.
  install:
    - create: {apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: recoup-canaries-2}}
    - create:
        apiVersion: v1
        kind: Pod
        metadata: {name: tenant, namespace: recoup-canaries-2, labels: {app: tenant}}
        spec: {terminationGracePeriodSeconds: 8, containers: [{name: app, args: [--shutdown=5s]}]}
  changes:
    delete: [{delete: Namespace/recoup-canaries-2}]

volumes:
  description: Three PersistentVolumes. One is mounted by a pod, one has the reclaim policy Delete, and one is unbound.
  clusterObjects:
    - &pv
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: recoup-canaries-mounted-1}
      spec: {<<: *volume, claimRef: {namespace: recoup-canaries, name: mounted}}
    - <<: *pv
      metadata: {name: recoup-canaries-scratch-1}
      spec:
        <<: *volume
        hostPath: {path: /tmp/recoup-canaries-scratch}
        persistentVolumeReclaimPolicy: Delete
        claimRef: {namespace: recoup-canaries, name: scratch}
    - <<: *pv
      metadata: {name: recoup-canaries-spare-1}
      spec: {<<: *volume, claimRef: null, storageClassName: recoup-canaries}
  install:
    - create: &pvc
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: mounted}
        spec: &pvc-spec {storageClassName: "", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
    - create: {<<: *pvc, metadata: {name: scratch}}
    - create: &reader
        apiVersion: v1
        kind: Pod
        metadata: {name: reader, labels: {app: reader}}
        spec: {containers: [{name: app}], volumes: [{name: data, persistentVolumeClaim: {claimName: mounted}}]}
  changes:
    bind:
      - create: {<<: *pvc, metadata: {name: spare}, spec: &spare {<<: *pvc-spec, storageClassName: recoup-canaries}}
    release: [{delete: PersistentVolumeClaim/mounted}, {delete: Pod/reader}]
    delete-mounted: [{delete: PersistentVolume/recoup-canaries-mounted-1}, {delete: PersistentVolumeClaim/mounted}]
    reclaim: [{delete: PersistentVolumeClaim/scratch}]
    use-ephemeral:
      - recreate:
          <<: *reader
          spec: {containers: [{name: app}], volumes: [{name: data, ephemeral: {volumeClaimTemplate: {spec: *spare}}}]}

pvc-retention:
  description: A StatefulSet whose PVC is deleted when the StatefulSet is scaled down or deleted.
  # A PVC that is created again needs the second volume.
  clusterObjects:
    - {<<: *pv, metadata: {name: recoup-canaries-cache-0}, spec: &cache {<<: *volume, claimRef: null, storageClassName: recoup-canaries-cache}}
    - {<<: *pv, metadata: {name: recoup-canaries-cache-1}, spec: {<<: *cache, capacity: {storage: 2Mi}}}
  install:
    - create:
        apiVersion: apps/v1
        kind: StatefulSet
        metadata: {name: cache}
        spec:
          serviceName: cache
          selector: {matchLabels: {app: cache}}
          persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: Delete}
          template: {metadata: {labels: {app: cache}}, spec: &plain {containers: [{name: app}]}}
          volumeClaimTemplates: [{metadata: {name: data}, spec: {<<: *pvc-spec, storageClassName: recoup-canaries-cache}}]
  changes:
    scale-down:
      - patch: [StatefulSet/cache, {spec: {replicas: 0}}]
    scale-back:
      - patch: [StatefulSet/cache, {spec: {replicas: 1}}]
    retain:
      - patch: [StatefulSet/cache, {spec: {persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}}}]
    delete: [{delete: StatefulSet/cache}]

suspended-job:
  description: A suspended Job. The changes also add indexed, failing and expiring Jobs.
  install:
    - create: {<<: *job, metadata: {name: queued}, spec: {suspend: true, template: *job-pod}}
  changes:
    resume:
      - patch: [Job/queued, {spec: {suspend: false}}]
    replace:
      - recreate: {<<: *job, metadata: {name: queued}}
    create-indexed:
      - create: {<<: *job, metadata: {name: indexed}, spec: {completionMode: Indexed, completions: 2, template: *job-pod}}
    create-failing:
      - create:
          <<: *job
          metadata: {name: failing}
          spec: {backoffLimit: 0, template: {spec: {restartPolicy: Never, containers: [{name: app, args: [--run-for=1s, --fail]}]}}}
    create-expiring:
      - create: {<<: *job, metadata: {name: expiring}, spec: {ttlSecondsAfterFinished: 2, template: *job-pod}}

running-job:
  description: A Job whose pod runs until it is stopped.
  install:
    - create: &running
        <<: *job
        metadata: {name: running}
        spec: {template: {metadata: {labels: {app: running}}, spec: {restartPolicy: Never, containers: [{name: app, args: [--fail]}]}}}
    - awaitPod: running
  changes:
    suspend:
      - patch: [Job/running, {spec: {suspend: true}}]
    resume:
      - patch: [Job/running, {spec: {suspend: false}}]
    exceed-deadline:
      - patch: [Job/running, {spec: {activeDeadlineSeconds: 1}}]
    recreate: [{recreate: *running}]
    delete-foreground: [{deleteWith: [Job/running, Foreground]}]
    delete-orphan: [{deleteWith: [Job/running, Orphan]}]

missed-cronjob:
  description: A suspended yearly CronJob that has missed its last run, and keeps no finished Jobs.
  install:
    - create:
        apiVersion: batch/v1
        kind: CronJob
        metadata: {name: yearly}
        spec: {schedule: "@yearly", suspend: true, successfulJobsHistoryLimit: 0, jobTemplate: {spec: {template: *job-pod}}}
    - patchStatus: [CronJob/yearly, {status: {lastScheduleTime: "2024-01-01T00:00:00Z"}}]
  changes:
    resume:
      - patch: [CronJob/yearly, {spec: {suspend: false}}]

min-ready:
  description: A Deployment with the Recreate strategy, a StatefulSet and a DaemonSet, each with `minReadySeconds` and no history.
  install:
    - create:
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: slow}
        spec:
          minReadySeconds: 2
          revisionHistoryLimit: 0
          strategy: {type: Recreate}
          selector: {matchLabels: {app: slow}}
          template: {metadata: {labels: {app: slow}}, spec: *plain}
    - create:
        apiVersion: apps/v1
        kind: StatefulSet
        metadata: {name: slow-db}
        spec:
          minReadySeconds: 2
          revisionHistoryLimit: 0
          serviceName: slow-db
          selector: {matchLabels: {app: slow-db}}
          template: {metadata: {labels: {app: slow-db}}, spec: *plain}
    - create:
        apiVersion: apps/v1
        kind: DaemonSet
        metadata: {name: slow-daemon}
        spec:
          minReadySeconds: 2
          revisionHistoryLimit: 0
          selector: {matchLabels: {app: slow-daemon}}
          template: {metadata: {labels: {app: slow-daemon}}, spec: *plain}
  changes:
    roll-out-deployment: [{patch: [Deployment/slow, *rollout]}]
    roll-out-statefulset: [{patch: [StatefulSet/slow-db, *rollout]}]
    roll-out-daemonset: [{patch: [DaemonSet/slow-daemon, *rollout]}]

cascade:
  description: A Deployment of one pod, for the other propagation policies of a deletion.
  install:
    - create:
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: parent}
        spec: {selector: {matchLabels: {app: parent}}, template: {metadata: {labels: {app: parent}}, spec: *plain}}
  changes:
    delete-foreground: [{deleteWith: [Deployment/parent, Foreground]}]
    delete-orphan: [{deleteWith: [Deployment/parent, Orphan]}]

preemption:
  description: A pod of low priority. Other pods compete with it through anti-affinity.
  clusterObjects:
    - {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: recoup-low}, value: -10}
  install:
    - create: &victim
        apiVersion: v1
        kind: Pod
        metadata: {name: victim, labels: {app: victim}}
        spec: {priorityClassName: recoup-low, containers: [{name: app}]}
  changes:
    preempt:
      - create:
          <<: *victim
          metadata: {name: urgent}
          spec: &rival
            containers: [{name: app}]
            affinity:
              podAntiAffinity:
                requiredDuringSchedulingIgnoredDuringExecution:
                  - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: victim}}}
    queue:
      - create:
          <<: *victim
          metadata: {name: waiting, labels: {recoup.dev/may-stay-pending: "true"}}
          spec: {<<: *rival, priorityClassName: recoup-low}
    delete: [{delete: Pod/victim}]
    replace:
      - recreate: {<<: *victim, metadata: {name: victim}, spec: {nodeName: "${NODE}", containers: [{name: app}]}}

service-account:
  description: A ServiceAccount without permissions, and a Secret for its token.
  install:
    - create: &robot {apiVersion: v1, kind: ServiceAccount, metadata: {name: robot}}
    - create: &token
        apiVersion: v1
        kind: Secret
        type: kubernetes.io/service-account-token
        metadata: {name: robot, annotations: &of-robot {kubernetes.io/service-account.name: robot}}
    - wait: 1s
  changes:
    add-token:
      - create: {<<: *token, metadata: {name: robot-2, annotations: *of-robot}}
    delete: [{delete: ServiceAccount/robot}]
    recreate: [{recreate: *robot}]
    delete-defaults: [{delete: ServiceAccount/default}, {delete: ConfigMap/kube-root-ca.crt}]

backend:
  description: A pod that a Service selects, a PodDisruptionBudget protects, and a ResourceQuota counts.
  install:
    - create: &backend
        apiVersion: v1
        kind: Pod
        metadata: {name: backend, labels: {app: backend}}
        spec: {activeDeadlineSeconds: 86400, containers: [{name: app}]}
    - create: &backend-service
        apiVersion: v1
        kind: Service
        metadata: {name: backend}
        spec: {selector: {app: backend}, ports: [{port: 80}]}
    - create:
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata: {name: backend}
        spec: {minAvailable: 1, selector: {matchLabels: {app: backend}}}
    - awaitPod: backend
    # The scope excludes the pods of other canaries.
    - create: &backend-quota
        apiVersion: v1
        kind: ResourceQuota
        metadata: {name: backend}
        spec: {scopes: [Terminating], hard: {pods: "5"}}
  changes:
    replace-pod:
      - recreate: {<<: *backend, metadata: {name: backend, labels: {app: other}}, spec: *plain}
    delete-service: [{delete: Service/backend}]
    recreate-service: [{recreate: *backend-service}]
    change-selector:
      - patch: [Service/backend, {spec: {selector: {app: other}}}]
    restore-selector:
      - patch: [Service/backend, {spec: {selector: {app: backend}}}]
    delete-endpoints: [{delete: Endpoints/backend}]
    recreate-quota: [{recreate: *backend-quota}]
