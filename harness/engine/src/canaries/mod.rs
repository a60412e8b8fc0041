//! Installs, changes and inspects the canaries of an experiment.

mod inspector;
mod install;
mod manifest;
mod operations;
mod removal;

pub(crate) use inspector::Inspector;
pub(crate) use install::install;
pub(crate) use operations::change;
pub(crate) use removal::start_removal;

/// The canaries of a running experiment.
pub(crate) struct Canaries {
    pub placement: manifest::Placement,
    pub inspector: Inspector,
}
