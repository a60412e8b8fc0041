//! `recoup gameday`: a team finds and mends a secret fault. The game is an ordinary experiment, which the engine ends when
//! the cluster is mended.

mod args;
mod channel;
mod game;
mod scenarios;

pub use args::{Command, gameday};
