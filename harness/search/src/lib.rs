//! The job pool and the confirmation of failures, which `recoup check` and `recoup explore` share.
//!
//! Both searches implement `Job`, and count the runs of a failure with `Confirmation`. They also share the setup of
//! their jobs (`cli/src/commands/search/`), the suite writer (`plan/to_suite.rs`), and the trial entries and shard
//! merge (`result/search.rs`). Each has its own finding type, because their released JSON keys differ. For the same
//! reason, records have three models of objects: `ObjectState` for the state rules, `Digest` for objects of any kind
//! in a check, and `PodState` and `NodeState` for the probes.

mod confirmation;
mod pool;

pub use confirmation::{Confirmation, ConfirmationStatus, Reproduction};
pub use pool::{Job, Next, run_job, run_jobs};
