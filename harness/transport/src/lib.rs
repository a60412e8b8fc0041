//! The transport layer of all probes: HTTP connections, the classification of their failures, and a metrics
//! parser.
//!
//! This is the only recoup crate that development builds optimise, because it competes with the cluster for
//! CPU time. Its hot functions return boxed futures, because the body of an `async fn` is compiled in the
//! crate that awaits it.

pub mod crypto;
pub mod exposition;
pub mod failure;
pub mod h2_connection;
pub mod http;
pub mod resend;
