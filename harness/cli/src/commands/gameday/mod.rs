//! `recoup gameday`: a team diagnoses and repairs a secret fault. The game is an experiment that the engine
//! stops when the cluster is repaired.

mod channel;
mod game;
mod scenarios;

use anyhow::Result;

use self::channel::Request;
use crate::{args::gameday::Command, exit::Exit};

pub fn gameday(command: &Command) -> Result<Exit> {
    match command {
        Command::Start(args) => return game::start(args),
        Command::Note { words, runs } => channel::send_request(&runs.dir, &Request::Note(words.join(" ")))?,
        Command::Hint(runs) => channel::send_request(&runs.dir, &Request::Hint)?,
        Command::Stop(runs) => channel::send_request(&runs.dir, &Request::Stop)?,
        Command::List => scenarios::list()?,
    }
    Ok(Exit::Passed)
}
