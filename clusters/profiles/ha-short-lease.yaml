# Like ha, with a leader election lease duration of 5 s instead of 15 s.
name: ha-short-lease
leaderElection: {leaseDuration: 5s, renewDeadline: 3s, retryPeriod: 1s}
nodes:
  - {role: controlPlane, zone: zone-a}
  - {role: controlPlane, zone: zone-b}
  - {role: controlPlane, zone: zone-c}
  - {role: worker, zone: zone-a}
  - {role: worker, zone: zone-b}
