//! Simulated clusters: a deterministic model of the control plane that runs on tokio's clock. Simulated
//! results prove nothing about a real cluster, and every fingerprint is marked accordingly.
//!
//! The model covers processes, Leases, Raft, kubelets, pods, kube-proxy's routes and the load balancer. It
//! does not cover CPU time, disks, packet delays or API server capacity. Experiments that need those are
//! skipped.
//!
//! With a paused clock (`#[tokio::test(start_paused = true)]`), minutes pass in milliseconds. Otherwise the
//! model runs in real time.

mod api;
mod cluster;
mod etcd;
mod health;
mod load;
mod model;
mod nodes;
mod objects;
mod provider;
mod workload;
mod writes;

#[cfg(test)]
mod tests;

pub use cluster::{CAPABILITIES, SimCluster};
pub use model::Truth;
pub use provider::SimProvider;
