//! A run: its settings, its clusters, the tries of its experiments, and its end.

pub(crate) mod clusters;
pub(crate) mod settings;
pub(crate) mod state;
pub(crate) mod teardown;
pub(crate) mod tries;
