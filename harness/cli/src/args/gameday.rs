//! The commands of a game day.

use clap::{Args, Subcommand};
use recoup_model::time::Span;

use super::options::{RunOptions, Runs, hidden};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Inject a secret fault, print its symptom, and measure until the team has fixed it.
    #[command(
        after_help = "The exit code is 0 if the team has fixed the cluster, 1 if it has not, and otherwise as for `run`."
    )]
    Start(Box<Start>),
    /// Note what the team has found. The first word may be `noticed` or `diagnosed`, whose times the debrief shows.
    Note {
        /// The note.
        #[arg(value_name = "TEXT", required = true)]
        words: Vec<String>,
        #[command(flatten)]
        runs: Runs,
    },
    /// Print the next hint.
    Hint(Runs),
    /// End the game: undo the fault, and write the debrief.
    Stop(Runs),
    /// List the built-in scenarios. Their names give them away.
    List,
}

#[derive(Debug, Args)]
#[command(mut_args(hidden(["repeat", "retries", "fail_fast", "strict", "known_issues", "app"])))]
pub struct Start {
    /// The scenarios to draw from by --seed: names of built-in ones, or suite files [default: all built-in ones].
    #[arg(value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// The time after which recoup undoes the fault [default: the scenario's; 30m for built-in ones].
    #[arg(long, value_name = "DURATION")]
    pub limit: Option<Span>,
    #[command(flatten)]
    pub options: RunOptions,
}
