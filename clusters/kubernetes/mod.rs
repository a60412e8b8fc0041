//! Provider-independent access to a Kubernetes cluster, through its API and recoup's own pods. For direct
//! access to the nodes' hosts, see [`host::Hosts`].

mod application;
mod cleanup;
pub(crate) mod client;
mod cluster;
mod discovery;
mod drain;
pub(crate) mod etcd;
#[cfg(test)]
pub(crate) mod example;
mod forecast;
pub(crate) mod health;
pub(crate) mod host;
pub(crate) mod inspection;
pub(crate) mod load;
pub(crate) mod objects;
pub(crate) mod observe;
pub mod permissions;
pub(crate) mod power;
pub(crate) mod settings;
pub(crate) mod state;
mod watches;
pub(crate) mod workload;

pub use cleanup::CleanupError;
pub use client::{
    resend::noting_resends,
    target::{HttpLoad, HttpTarget},
};
pub use inspection::{RISK_RULES, RiskRule, inspect_profile};
pub use objects::api::is_rejection;
pub use observe::{
    declared::{DeclaredStream, HttpStream, check_local_inputs},
    sender_client::SenderClient,
};
pub use watches::{HistorySink, ObjectSink, Subscription, Watches};
pub use workload::{names::NAMESPACE as WORKLOAD_NAMESPACE, routes};
