//! Requests to servers: transports, TLS, and the classes of their failures.

pub mod api;
pub mod application;
pub mod failure;
pub mod h2_connection;
pub mod http;
pub mod kube;
pub mod lists;
pub mod remote_command;
pub mod resend;
pub mod retry_after;
#[cfg(test)]
mod retry_tests;
pub mod target;
pub mod tls;
