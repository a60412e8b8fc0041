//! Simulated clusters: a deterministic model of the control plane under tokio's clock. Nothing that comes from here is
//! evidence about any real cluster; every fingerprint says so.
//!
//! The model has processes, leases, raft, kubelets, pods, kube-proxy's routes and the load balancer. It has no physics:
//! processor time, disks, packet delays and the capacity of API servers. Experiments that need those are skipped.
//!
//! Under a paused clock (`#[tokio::test(start_paused = true)]`) minutes pass in milliseconds; under a running one the
//! model runs in real time.

mod api;
mod cluster;
mod etcd;
mod load;
mod model;
mod nodes;
mod objects;
mod provider;
mod workload;

#[cfg(test)]
mod tests;

pub use cluster::{CAPABILITIES, SimCluster};
pub use model::Truth;
pub use provider::SimProvider;
