//! Installs, changes and inspects the canaries of an experiment.

pub(crate) mod conflicts;
pub(crate) mod final_state;
mod inspector;
pub(crate) mod install;
pub(crate) mod operations;
mod removal;

use recoup_model::state::placement::Placement;

pub(crate) use inspector::Inspector;
pub(crate) use install::install;
pub(crate) use operations::change;
pub(crate) use removal::remove_early;

/// The canaries of a running experiment.
pub(crate) struct Canaries {
    pub placement: Placement,
    pub inspector: Inspector,
}
