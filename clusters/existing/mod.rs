//! Clusters that exist already and of which recoup has nothing but a kubeconfig.

mod access;
mod agent;
mod client;
mod cluster;
mod credentials;
mod identity;
mod kubeconfig;
mod lock;
mod observation;
mod provider;
mod watch;
mod workload;

pub use access::{ObservationOptions, Observed, read_certificates};
pub use cluster::ExistingCluster;
pub use kubeconfig::KubeconfigOptions;
pub use observation::observe;
pub use provider::ExistingProvider;
