//! The undo log, and everything that runs its undos: a live run, its reaper and `recoup heal`.

pub(crate) mod controllers;
pub mod heal;
pub(crate) mod in_flight;
pub(crate) mod order;
pub mod reaper;
pub(crate) mod restored;
pub mod undo_log;
