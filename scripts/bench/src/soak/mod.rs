//! Kills runs with SIGKILL at random moments and counts the leftovers, on a real or a simulated cluster. The reaper or
//! the nodes' own deadlines must clean up.

mod choose;
mod command;
mod kill;
mod kind;
mod process;
mod sim;
mod snapshot;
mod table;

pub use command::{Soak, run};
