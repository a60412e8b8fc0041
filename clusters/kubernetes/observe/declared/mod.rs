//! The streams that a suite declares, with one file for each stream type.

mod cleanup;
mod dns;
mod exec;
mod grpc;
mod http;
mod lease;
mod object;
mod on_workers;
mod open;
mod pods;
mod reconcile;
mod route;
pub(super) mod stream;
mod tcp;
mod token;
mod write;

pub use http::HttpStream;
pub(crate) use open::check_consent;
pub use open::check_local_inputs;
pub use stream::DeclaredStream;
