---
# Read access to nodes, the API servers' addresses, and the control plane's Leases and pods, to report their changes.
# Read access to pods, Services and workloads in all namespaces, to check their state.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: recoup-observe
rules:
- apiGroups: ['']
  resources: [nodes, pods, services, resourcequotas]
  verbs: [list, watch]
- apiGroups: [apps]
  resources: [deployments, replicasets, statefulsets, daemonsets]
  verbs: [list, watch]
- apiGroups: [batch]
  resources: [jobs, cronjobs]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [list, watch]
- apiGroups: ['']
  resources: [namespaces]
  resourceNames: [kube-system]
  verbs: [get]
- apiGroups: ['']
  resources: [endpoints]
  resourceNames: [kubernetes]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: recoup-observe
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: recoup-observe
subjects:
- kind: ServiceAccount
  name: recoup-observe
  namespace: NAMESPACE
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: recoup-observe
  namespace: kube-system
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list]
- apiGroups: ['']
  resources: [pods]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: recoup-observe
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: recoup-observe
subjects:
- kind: ServiceAccount
  name: recoup-observe
  namespace: NAMESPACE
