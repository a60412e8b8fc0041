//! Runs one attempt of an experiment, phase by phase.

pub(crate) mod audit;
pub(crate) mod checks;
pub(crate) mod diagnostics;
mod existing;
mod failing_components;
mod first_pass;
pub(crate) mod gameday;
pub(crate) mod hashes;
pub(crate) mod leftovers;
pub(crate) mod measure;
mod prepare;
pub(crate) mod ready;
pub mod requirements;
pub(crate) mod run;
pub(crate) mod setup_failures;

pub(crate) use run::run;
