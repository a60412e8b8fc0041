//! `recoup gameday`: a team finds and mends a secret fault. The game is an ordinary experiment, which the engine ends when
//! the cluster is mended.

mod channel;
mod game;
mod scenarios;

use anyhow::Result;

use self::channel::Request;
use crate::{args::gameday::Command, exit::Exit};

pub fn gameday(command: &Command) -> Result<Exit> {
    match command {
        Command::Start(args) => return game::start(args),
        Command::Note { words, runs } => channel::ask(&runs.dir, &Request::Note(words.join(" ")))?,
        Command::Hint(runs) => channel::ask(&runs.dir, &Request::Hint)?,
        Command::Stop(runs) => channel::ask(&runs.dir, &Request::Stop)?,
        Command::List => scenarios::list()?,
    }
    Ok(Exit::Passed)
}
