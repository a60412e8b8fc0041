//! Reads what a cluster offers beyond Kubernetes itself. The inspection and the probes both use this, so a risk and
//! the stream that tests it have the same name for an object.

pub mod extensions;
pub mod inventory;
pub mod listing;
mod own_host;
pub mod pod;
pub mod pod_index;
pub mod pod_watch;
pub mod unready_pods;
pub mod workloads;
