//! `recoup watch`: runs experiments continuously. Each round is a separate run of one experiment, with its
//! own directory, lock and reaper, so that resource usage does not grow with the number of rounds.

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
