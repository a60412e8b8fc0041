//! The library API, for running experiments in a crate's tests.

mod active_run;
mod cluster;
mod environment;
mod error;
mod experiment;
mod fault;
mod live;
mod outcome;
mod proxied;
mod reaper;
mod suites;
mod worker;

pub use cluster::Cluster;
pub use environment::Defaults;
pub use error::Error;
pub use experiment::Experiment;
pub use fault::Fault;
pub use live::{TestSession, TestStatus};
pub use outcome::{Outcome, explain};
pub use proxied::Proxied;
pub use reaper::{Reaper, reap_if_asked};
pub use suites::{test_app, test_plans, test_suites};
