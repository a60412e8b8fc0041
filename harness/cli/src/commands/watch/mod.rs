//! `recoup watch`: runs experiments again and again. Each round is an ordinary run of one experiment, with its own
//! directory, lock and reaper, so that nothing grows with the number of rounds.

mod command;
mod context;
mod deployment;
mod guard;
mod http;
mod metrics;
mod rotation;
mod round;
mod state;
mod summary;
mod webhook;

pub use command::watch;
