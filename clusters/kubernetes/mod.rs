//! A Kubernetes cluster as seen through its API and recoup's own pods, whatever it runs on. For a provider's direct
//! access to the nodes' machines, see [`host::Hosts`].

pub(crate) mod api;
pub(crate) mod certificates;
mod closed_workers;
pub(crate) mod cluster;
pub(crate) mod diagnosis;
pub(crate) mod etcd;
#[cfg(test)]
pub(crate) mod example;
pub(crate) mod failure;
mod fixture;
pub(crate) mod h2_connection;
mod health;
pub(crate) mod host;
pub(crate) mod http;
pub(crate) mod ingress;
pub(crate) mod ingress_class;
pub(crate) mod left_out;
mod load;
pub(crate) mod manifests;
pub(crate) mod merge_settings;
pub(crate) mod metrics;
pub(crate) mod namespace;
pub(crate) mod node_prober;
pub(crate) mod objects;
pub(crate) mod observe;
pub(crate) mod own_objects;
mod resend;
mod restarts;
#[cfg(test)]
mod retry_tests;
mod reused_address;
pub mod routes;
mod services;
pub(crate) mod settings;
mod stopping;
mod target;
pub(crate) mod tls;
mod traits;
pub(crate) mod waiting;
mod warnings;
mod watch;
pub(crate) mod writes;

pub use node_prober::NodeProber;
pub use resend::noting_resends;
pub use target::{HttpLoad, HttpTarget};
