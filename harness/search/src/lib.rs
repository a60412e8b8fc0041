//! The job pool and the confirmation of failures, which `recoup check` and `recoup explore` share.

mod confirmation;
mod pool;

pub use confirmation::{Confirmation, ConfirmationStatus, Reproduction};
pub use pool::{Job, Next, run_job, run_jobs};
