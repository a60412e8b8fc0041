# Like ha, with API server flags that shorten outages. docs/reference/clusters.md explains the trade-offs.
name: ha-hardened
apiServer:
  etcd-servers: ALL_MEMBERS
  shutdown-send-retry-after: "true"
  shutdown-watch-termination-grace-period: 2s
nodes:
  - {role: controlPlane, zone: zone-a}
  - {role: controlPlane, zone: zone-b}
  - {role: controlPlane, zone: zone-c}
  - {role: worker, zone: zone-a}
  - {role: worker, zone: zone-b}
