//! The setup of an experiment: changes that are applied before the baseline and removed afterwards.

pub(crate) mod backoff;
pub(crate) mod finalizers;
pub(crate) mod flags;
mod leases;
pub(crate) mod local;
pub(crate) mod objects;
mod process;
mod process_environment;
mod process_log;
pub(crate) mod shared;
pub(crate) mod stand_ins;
mod stores;

pub(crate) use objects::{keep_fields, leave_in_place, put, remove};
