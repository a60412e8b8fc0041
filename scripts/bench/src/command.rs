//! The subcommands.

use anyhow::{Result, ensure};
use clap::Parser;

use super::{
    accuracy,
    args::{Accuracy, Http, Mesh, Overhead},
    baseline, check, http, mesh, overhead, peers, proxy, serve, soak,
};

/// Measures recoup itself.
#[derive(Parser)]
#[command(name = "cargo recoup-bench", bin_name = "cargo recoup-bench")]
pub enum Bench {
    /// Compare the outages that probes measure with known outages of local test servers.
    Accuracy(Accuracy),
    /// Measure the CPU time and memory of the harness at different probe rates.
    Overhead(Overhead),
    /// Measure the CPU time that probing adds to an idle kind cluster, including recoup's own.
    Baseline(baseline::Args),
    /// Break down the duration of `recoup check`, for several builds of recoup.
    Check(check::Args),
    /// Measure the cost of HTTP streams, and compare their outages with the server's own timestamps.
    Http(Http),
    /// Measure the cost per node of the `mesh` probe, with different numbers of simulated nodes.
    Mesh(Mesh),
    /// Run the same experiments in recoup, Chaos Toolkit and PowerfulSeal, and compare verdicts, detected
    /// outages and resource usage.
    Peers(peers::Args),
    /// Compare the latency, throughput and memory of the proxy for `requests` steps with a direct connection.
    Proxy,
    /// Run a server process for `proxy`.
    #[command(hide = true)]
    ProxyServe {
        /// The proxy's upstream URL. If omitted, run the fake API server instead.
        api: Option<String>,
    },
    /// Kill runs with SIGKILL at random moments, and count what is left behind on the nodes.
    Soak(soak::Soak),
    /// Run the server process for `overhead` and `http`.
    #[command(hide = true)]
    Serve {
        /// Number of servers.
        #[arg(long)]
        count: usize,
        /// Serve plain HTTP instead of TLS.
        #[arg(long)]
        plain: bool,
    },
}

impl Bench {
    /// Runs the subcommand.
    ///
    /// # Errors
    /// If the measurement fails or misses a goal.
    pub fn run(&self) -> Result<()> {
        // Sender pods are the same binary in every build, and users' tests run HTTP streams and the proxy in a
        // development build.
        ensure!(
            !cfg!(debug_assertions)
                || matches!(
                    self,
                    Bench::Soak(_)
                        | Bench::Baseline(_)
                        | Bench::Check(_)
                        | Bench::Peers(_)
                        | Bench::Mesh(_)
                        | Bench::Http(_)
                        | Bench::Proxy
                        | Bench::ProxyServe { .. }
                        | Bench::Serve { .. }
                ),
            "a debug build gives misleading results: use `cargo recoup-bench`"
        );
        match self {
            Bench::Accuracy(args) => accuracy::run(args),
            Bench::Overhead(args) => overhead::run(args),
            Bench::Baseline(args) => baseline::run(args),
            Bench::Check(args) => check::run(args),
            Bench::Http(args) => http::run(args),
            Bench::Mesh(args) => mesh::run(args),
            Bench::Peers(args) => peers::run(args),
            Bench::Proxy => proxy::run(),
            Bench::ProxyServe { api } => proxy::serve(api.clone()),
            Bench::Soak(args) => soak::run(args),
            Bench::Serve { count, plain } => serve::run(*count, !plain),
        }
    }
}
