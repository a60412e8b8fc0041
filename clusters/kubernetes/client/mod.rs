//! HTTP clients: transports, TLS, and the classification of failures.

pub mod api;
pub mod application;
pub mod kube;
pub mod lists;
pub mod node_pods;
pub mod outage;
pub mod remote_command;
pub mod retry_after;
#[cfg(test)]
mod retry_tests;
pub mod target;
pub mod tls;

pub use recoup_transport::{failure, h2_connection, http, resend};
