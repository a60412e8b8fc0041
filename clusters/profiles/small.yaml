# One control plane node and two workers: the smallest cluster on which a pod can move to another node.
name: small
nodes:
  - {role: controlPlane}
  - {role: worker}
  - {role: worker}
