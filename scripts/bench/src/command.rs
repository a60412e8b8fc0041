//! The subcommands.

use anyhow::{Result, ensure};
use clap::Parser;

use super::{
    accuracy,
    args::{Accuracy, Overhead},
    overhead, peers, serve, soak,
};

/// Measures recoup itself.
#[derive(Parser)]
#[command(name = "cargo recoup-bench", bin_name = "cargo recoup-bench")]
pub enum Bench {
    /// Compare the outages that probes measure with known outages of local test servers.
    Accuracy(Accuracy),
    /// Measure the CPU time and memory of the harness at different probe rates.
    Overhead(Overhead),
    /// Run the same experiments in recoup, Chaos Toolkit and PowerfulSeal, and compare verdicts, detected
    /// outages and resource usage.
    Peers(peers::Args),
    /// Kill runs with SIGKILL at random moments, and count what is left behind on the nodes.
    Soak(soak::Soak),
    /// Run the server process for `overhead`.
    #[command(hide = true)]
    Serve {
        /// Number of servers.
        #[arg(long)]
        count: usize,
    },
}

impl Bench {
    /// Runs the subcommand.
    ///
    /// # Errors
    /// If the measurement fails or misses a goal.
    pub fn run(&self) -> Result<()> {
        // These two measure another process.
        ensure!(
            !cfg!(debug_assertions) || matches!(self, Bench::Soak(_) | Bench::Peers(_)),
            "a debug build gives misleading results: use `cargo recoup-bench`"
        );
        match self {
            Bench::Accuracy(args) => accuracy::run(args),
            Bench::Overhead(args) => overhead::run(args),
            Bench::Peers(args) => peers::run(args),
            Bench::Soak(args) => soak::run(args),
            Bench::Serve { count } => serve::run(*count),
        }
    }
}
