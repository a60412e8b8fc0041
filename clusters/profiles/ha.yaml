# Three control plane nodes and two workers, spread over zones. Most experiments use this profile.
name: ha
nodes:
  - {role: controlPlane, zone: zone-a}
  - {role: controlPlane, zone: zone-b}
  - {role: controlPlane, zone: zone-c}
  - {role: worker, zone: zone-a}
  - {role: worker, zone: zone-b}
