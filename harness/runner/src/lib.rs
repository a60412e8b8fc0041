//! The life cycle of a run, for every command and for the library. Each stage is the only way to get the next type:
//!
//! 1. [`Options::prepare`] checks consent, and makes [`Prepared`] plans.
//! 2. [`Runner::choose`] finds the provider.
//! 3. [`Runner::start`] begins a [`Run`], which takes only prepared plans.
//! 4. [`Run::finish`] writes the reports, and [`Finished::tear_down`] cleans up.

mod consent;
mod error;
mod options;
mod prepare;
mod providers;
mod run;
mod runner;

pub use consent::Consent;
pub use error::RunnerError;
pub use options::{Options, new_seed};
pub use prepare::{Prepared, assign_release};
pub use providers::{Existing, provider, reap};
pub use run::{Finished, Run};
pub use runner::Runner;
