# The RBAC permissions that planted.rs needs in addition to those in ../deploy.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: planted, namespace: widgets}
rules:
  - {apiGroups: [example.com], resources: [widgets], verbs: [patch]}
  - {apiGroups: [""], resources: [configmaps], verbs: [create, deletecollection]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: planted, namespace: widgets}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: planted}
subjects: [{kind: ServiceAccount, name: widget-operator, namespace: widgets}]
