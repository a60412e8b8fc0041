//! Kills runs with SIGKILL at random moments and counts the leftovers, on a kind cluster. The reaper or
//! the nodes' own deadlines must clean up.

mod choose;
mod command;
mod kill;
mod kind;
mod process;
mod snapshot;
mod table;

pub use command::{Soak, run};
