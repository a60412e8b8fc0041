//! Shared test code: runs on simulated clusters, a cluster that misbehaves on purpose, and the session that all
//! experiments in `suites.rs` share.

pub mod faulty;
pub mod live;
pub mod offline;
