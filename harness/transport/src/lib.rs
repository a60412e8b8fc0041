//! What every probe passes through: HTTP connections, the classes of their failures, and the reader of metrics.
//!
//! Development builds optimise only this crate of recoup, because its CPU time is taken from the cluster. Its busy
//! functions return boxed futures: the body of an `async fn` is compiled in the crate that awaits it.

pub mod exposition;
pub mod failure;
pub mod h2_connection;
pub mod http;
pub mod resend;
