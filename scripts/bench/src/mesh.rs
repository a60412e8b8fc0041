//! `mesh`: measures the cost of the `mesh` probe per node. Each simulated node has a loopback address and runs the same
//! sender pod as a real node. One process listens on all of these addresses and stands in for the pods.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result};
use async_trait::async_trait;
use recoup_clusters::{Attempt, Observer, kubernetes::SenderClient};
use recoup_engine::{overhead::used_by, recorder::Clock, runtime::real_time};
use recoup_model::{
    cluster::{
        observation::{Failure, FailureClass, Observation, Observed},
        topology::{Fingerprint, Node, NodeRole},
    },
    probes::{ProbeSpecs, RateSpec},
    time::Span,
};
use recoup_node::{SENDER_PORT, TOKEN_HASH, WORKLOAD_PORT};
use tokio::time::sleep;

use super::{
    agent::{Running, install},
    args,
    cluster::fingerprint,
    machine::HostInfo,
    measure::Probing,
    overhead::usage,
};

/// Warm-up time for starting the processes and opening connections.
const SETTLE: Duration = Duration::from_secs(2);

/// Measures each number of nodes, and prints the table.
///
/// # Errors
/// If a process does not start, or a port that it needs is in use.
pub fn run(args: &args::Mesh) -> Result<()> {
    println!("{}. CPU in percent of a core.\n", HostInfo::read().describe());
    println!(
        "| nodes | period of a pair | requests/s | succeeded | CPU: a sender pod | a pod | the harness | memory of a sender pod | p50 | p99 |"
    );
    println!("|{}", " ---: |".repeat(10));
    args.nodes.iter().try_for_each(|nodes| measure(*nodes, args.period, args.duration.0).map(drop))
}

/// Prints a row, and returns the percentage of requests that succeeded.
fn measure(count: u8, period: Span, length: Duration) -> Result<f64> {
    let node = |number: u8| {
        let address = IpAddr::from([127, 0, 1, number]);
        Node { name: address.to_string(), role: NodeRole::Worker, zone: None, address }
    };
    let nodes: Vec<Node> = (1..=count).map(node).collect();
    let mesh = RateSpec { enabled: Some(true), period: Some(period), ..RateSpec::default() };
    let mut streams = ProbeSpecs { mesh, ..ProbeSpecs::default() }.streams(&nodes, &[]);
    streams.retain(|one| matches!(one.observation, Observation::Mesh { .. } | Observation::PodMesh { .. }));
    let period = streams.first().context("a mesh needs at least two nodes")?.rate.period;

    let dir = tempfile::tempdir()?;
    let program = dir.path().join("recoup-node");
    install(&program)?;
    let token_hash = SenderClient::new()?.token_hash();
    let start = |mode: &str, node: &str| {
        let mut command = Command::new(&program);
        command.arg(mode).env("HOST_IP", node).env("NODE_NAME", node).stdin(Stdio::null());
        command.env(TOKEN_HASH, &token_hash);
        command.spawn().map(Running)
    };
    let pods = [start("serve", "")?];
    let sender_pods = nodes.iter().map(|node| start("prober", &node.name)).collect::<io::Result<Vec<_>>>()?;

    real_time()?.block_on(async {
        let observer = Nodes { fingerprint: fingerprint(nodes), sender_pod: SenderClient::new()? };
        let clock = Clock::start();
        let probing = Probing::start(streams, Arc::new(observer), clock)?;
        let cpu = || anyhow::Ok([used(&sender_pods)?.0, used(&pods)?.0, usage()?.cpu_ms]);
        sleep(SETTLE).await;
        let from = clock.now();
        let before = cpu()?;
        sleep(length).await;
        let to = clock.now();
        let after = cpu()?;
        let memory = used(&sender_pods)?.1;
        let attempts = probing.stop().await.into_iter().flatten();
        let inside: Vec<_> = attempts.filter(|attempt| attempt.due >= from && attempt.due < to).collect();
        let good = inside.iter().filter(|attempt| attempt.good());
        let mut times: Vec<f64> = good.map(|one| one.done.since(one.sent).as_secs_f64() * 1e3).collect();
        times.sort_by(f64::total_cmp);
        let time = |percent: usize| times.get(times.len() * percent / 100).copied().unwrap_or(f64::NAN);
        let seconds = to.since(from).as_secs_f64();
        let each = f64::from(count);
        let percent = |of: usize| (after[of] - before[of]) as f64 / 10.0 / seconds;
        let answered = times.len() as f64 * 100.0 / inside.len() as f64;
        println!(
            "| {count} | {period} | {:.0} | {answered:.2} % | {:.2} | {:.2} | {:.1} | {:.1} MiB | {:.2} ms | {:.2} ms |",
            inside.len() as f64 / seconds,
            percent(0) / each,
            percent(1) / each,
            percent(2),
            memory as f64 / 1024.0 / each,
            time(50),
            time(99),
        );
        Ok(answered)
    })
}

/// CPU time in milliseconds and resident memory in KiB, of all these processes.
fn used(processes: &[Running]) -> Result<(u64, u64)> {
    processes.iter().try_fold((0, 0), |(cpu, memory), Running(process)| {
        let used =
            used_by(process.id()).context("a sender pod or the pod process exited; see its output above")?;
        Ok((cpu + used.cpu_ms, memory + used.rss_kib))
    })
}

/// The simulated nodes. Their names are their addresses.
struct Nodes {
    fingerprint: Fingerprint,
    sender_pod: SenderClient,
}

#[async_trait]
impl Observer for Nodes {
    fn fingerprint(&self) -> &Fingerprint {
        &self.fingerprint
    }

    /// Sends the same requests as on a real cluster.
    async fn observe(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure> {
        let address =
            |node: &str| node.parse::<IpAddr>().map_err(|error| Failure::new(FailureClass::Observer, error));
        let fetched = match observation {
            Observation::Mesh { from, to } => {
                let target = SocketAddr::new(address(to)?, SENDER_PORT);
                self.sender_pod.fetch(address(from)?, target, "/", attempt.timeout).await?
            }
            Observation::PodMesh { from, to } => {
                let [pod, target] =
                    [address(from)?, address(to)?].map(|ip| SocketAddr::new(ip, WORKLOAD_PORT));
                self.sender_pod.fetch_from_pod(pod.ip(), pod, target, attempt.timeout).await?
            }
            _ => return Err(Failure::new(FailureClass::Observer, "only the mesh is measured")),
        };
        Ok(Observed::Connected { after: Span(Duration::from_micros(fetched.connected)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs Linux, and port 8080 must be free"]
    fn simulated_nodes_and_pods_answer_each_other() {
        let is_free = std::net::TcpListener::bind(("0.0.0.0", WORKLOAD_PORT)).is_ok();
        assert!(is_free, "port {WORKLOAD_PORT} is in use");
        let answered = measure(3, Span::millis(100), Duration::from_secs(1)).expect("measured");
        assert!(answered > 90.0, "{answered} %");
    }
}
