//! The arguments of the subcommands.

use std::path::PathBuf;

use clap::Args;
use recoup_model::time::Span;

/// Arguments of `accuracy`.
#[derive(Args, Clone, Debug)]
pub struct Accuracy {
    /// Number of outages of each kind, per probe period and CPU state (idle or busy).
    #[arg(long, default_value_t = 1000)]
    pub outages: usize,
    /// Periods of the probes.
    #[arg(long, value_delimiter = ',', default_value = "10ms,20ms,100ms")]
    pub periods: Vec<Span>,
    /// Measure only with a busy loop on each core (active 75 % of the time with a cluster) [default: idle and busy].
    #[arg(long, conflicts_with = "idle")]
    pub busy: bool,
    /// Measure only without busy loops.
    #[arg(long)]
    pub idle: bool,
    /// Maximum probes per second across all targets. An experiment on three control plane nodes sends about 300.
    #[arg(long, default_value_t = 400)]
    pub rate: u32,
    /// Random seed.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Also freeze an API server of this kind cluster. It must have been created by recoup and be otherwise unused.
    #[arg(long)]
    pub cluster: Option<String>,
    /// Number of API server freezes, per probe period and CPU state.
    #[arg(long, default_value_t = 100, requires = "cluster")]
    pub freezes: usize,
    /// Measure only the cluster's API server, and skip the local test servers.
    #[arg(long, requires = "cluster")]
    pub only_cluster: bool,
    /// Output directory for accuracy.md and accuracy.json.
    #[arg(long, default_value = "target/bench")]
    pub out: PathBuf,
}

/// Arguments of `overhead`.
#[derive(Args, Clone, Debug)]
pub struct Overhead {
    /// Probe rates to measure, per second.
    #[arg(long, value_delimiter = ',', default_value = "100,300,1000")]
    pub rates: Vec<u32>,
    /// Duration of each measurement.
    #[arg(long, default_value = "15s")]
    pub duration: Span,
    /// Output directory for overhead.md and overhead.json.
    #[arg(long, default_value = "target/bench")]
    pub out: PathBuf,
}
