//! The commands of a game day.

use clap::{Args, Subcommand};
use recoup_model::time::Span;

use super::options::{RunOptions, Runs, hidden};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Inject a secret fault, print its symptom, and time the team's repair.
    #[command(
        after_help = "The exit code is 0 if the team fixed the cluster, and 1 if it did not. The other \
                      codes are those of `run`."
    )]
    Start(Box<Start>),
    /// Record what the team found.
    ///
    /// If the note starts with `noticed` or `diagnosed`, the debrief shows how long the team needed for that
    /// step.
    Note {
        /// The note.
        #[arg(value_name = "TEXT", required = true)]
        words: Vec<String>,
        #[command(flatten)]
        runs: Runs,
    },
    /// Print the next hint.
    Hint(Runs),
    /// Stop the game, undo the fault, and write the debrief.
    Stop(Runs),
    /// List the built-in scenarios. This reveals their causes.
    List,
}

#[derive(Debug, Args)]
#[command(mut_args(hidden(["repeat", "retries", "fail_fast", "strict", "known_issues", "accept_risks", "full_failover", "app"])))]
pub struct Start {
    /// Built-in scenarios or suite files to choose from [default: all built-in scenarios].
    ///
    /// recoup picks one scenario at random. The same --seed picks the same scenario.
    #[arg(value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// Undo the fault after this time.
    ///
    /// Defaults to the scenario's own limit, which is 30m for built-in scenarios.
    #[arg(long, value_name = "DURATION")]
    pub limit: Option<Span>,
    #[command(flatten)]
    pub options: RunOptions,
}
