# One control plane node and one worker. It starts fastest, but has no redundancy.
name: single
nodes:
  - {role: controlPlane}
  - {role: worker}
