//! Existing clusters, which recoup reaches only through a kubeconfig.
//!
//! recoup labels its namespaces with `app.kubernetes.io/managed-by: recoup`. It does not use an existing namespace
//! without that label.
//!
//! Behind the API server, sender pods measure by themselves, and a collector in the engine polls them. The response
//! with the shortest round trip maps the sender pod's monotonic clock to the run's clock.
//!
//! recoup renews credentials in the background, because a credential plugin can take longer than a probe's timeout.
//!
//! `tests/shapes/reshape` gives a kind cluster private nodes, schedulable control plane nodes, or etcd as a systemd
//! unit.

mod access;
mod agent;
mod client;
mod credentials;
pub mod deployment;
mod identity;
mod kubeconfig;
mod lock;
mod observation;
mod pod_source;
mod preview;
mod provider;
mod recovery;

pub use access::read_certificates;
pub use kubeconfig::KubeconfigOptions;
pub use observation::{ObservationOptions, Observed, observe};
pub use pod_source::PodSource;
pub use preview::{AGENT_CAPABILITIES, KUBEADM_CAPABILITIES, possible_agent_capabilities};
pub use provider::ExistingProvider;
