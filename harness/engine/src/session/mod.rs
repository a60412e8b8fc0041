//! A run: its settings, its clusters, the attempts of its experiments, and its teardown.

pub(crate) mod admission;
mod batches;
pub(crate) mod clusters;
mod informer_backoff;
mod inspection;
pub(crate) mod settings;
pub(crate) mod state;
pub(crate) mod teardown;
pub(crate) mod tries;
mod turns;
