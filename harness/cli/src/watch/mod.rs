//! `recoup watch`: runs experiments again and again. Each round is an ordinary run of one experiment, with its own
//! directory, lock and reaper, so that nothing grows with the number of rounds.

mod args;
mod command;
mod deployment;
mod guard;
mod hours;
mod http;
mod metrics;
mod objective;
mod rotation;
mod round;
mod state;
mod summary;
mod webhook;

pub use args::{Args, HELP};
pub use command::watch;
