# A service account for `recoup observe`, with permissions in the namespace NAMESPACE only.
# Apply it, then get a token: kubectl -n NAMESPACE create token recoup-observe --duration 2h
apiVersion: v1
kind: Namespace
metadata:
  name: NAMESPACE
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: recoup-observe
  namespace: NAMESPACE
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: recoup-observe
  namespace: NAMESPACE
rules:
- apiGroups: ['']
  resources: [configmaps]
  verbs: [get, watch, create, patch, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: recoup-observe
  namespace: NAMESPACE
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: recoup-observe
subjects:
- kind: ServiceAccount
  name: recoup-observe
  namespace: NAMESPACE
