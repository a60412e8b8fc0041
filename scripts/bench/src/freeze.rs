//! Freezes a real API server for a known time with SIGSTOP and SIGCONT.

use std::{
    fs,
    net::IpAddr,
    process::{Child, Command, Stdio},
    sync::Arc,
    thread,
    time::Duration,
};

use anyhow::{Context as _, Result, bail};
use recoup_clusters::{Cluster, ClusterRequest, Provider as _, kind::KindProvider};
use recoup_engine::{recorder::Clock, runtime::real_time};
use recoup_model::{
    cluster::{observation::Conn, topology::NodeRole},
    probes::Stream,
    remedy::Remedy,
    suite::WorkloadSpec,
    time::{Offset, Span},
};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    args,
    cell::{CONNS, TargetConfig, rate},
    heartbeat::{Heartbeat, Stall},
    measure::{Measured, Probing, read},
    rows::{Rows, add, cpu_state},
    script::{Mode, end, script},
    target::TrueOutage,
    witness::{Freeze, Witness, unrelated_slowdowns},
};

/// How long to probe before the first freeze and after the last one.
const SETTLE: Duration = Duration::from_secs(4);
/// Extra uptime between freezes, for the server to clear its backlog.
const BETWEEN: Duration = Duration::from_millis(300);
/// The shortest period at which new connections are also probed. TLS handshakes are expensive: two every 10 ms would
/// dominate the API server's load and backlog.
const NEW: Duration = Duration::from_millis(100);
/// Polling interval while waiting for the process to stop.
const POLL_INTERVAL: Duration = Duration::from_micros(200);
/// A freeze that takes longer to take effect is not scored.
const STOPS_WITHIN: Duration = Duration::from_secs(1);

/// Repeatedly freezes an API server while probing it. Periods are measured separately to keep its backlog small. Adds
/// the results to `rows` and returns a description of the cluster.
pub fn run(name: &str, args: &args::Accuracy, busy: bool, rows: &mut Rows) -> Result<String> {
    let harness = real_time()?;
    harness.block_on(async {
        let cluster = cluster(name).await?;
        cluster.fixture(&WorkloadSpec::default()).await?;
        let node = cluster.fingerprint().with_role(NodeRole::ControlPlane).next().cloned();
        let node = node.context("the cluster has no control plane node")?;
        let process = Frozen::find(node.address)?;
        let identity = process.identity()?;
        let clock = Clock::start();

        let mut backs = Vec::new();
        for Span(period) in &args.periods {
            let conns = CONNS.into_iter().filter(|conn| *conn == Conn::Reused || *period >= NEW);
            let conns: Vec<Conn> = conns.collect();
            eprintln!("period {}, {}: {} freezes of an API server of {name}", Span(*period), cpu_state(busy), args.freezes);
            let streams = conns.iter().map(|conn| Stream::new(read(&node.name, *conn), rate(*period)));
            let probing = Probing::start(streams.collect(), cluster.clone(), clock)?;
            let heartbeat = Heartbeat::start(clock);
            let witnesses: Vec<Witness> = conns
                .iter()
                .map(|conn| Witness::start(node.address, &identity, *conn, *period, clock))
                .collect::<Result<_>>()?;
            sleep(SETTLE).await;
            let frozen = freezes(&process, args, *period, clock).await;
            sleep(SETTLE).await;
            let seen = probing.stop().await;
            let ((frozen, unsure), hidden) = (frozen?, heartbeat.stop());
            for ((conn, attempts), witness) in conns.into_iter().zip(seen).zip(witnesses) {
                let requests = witness.stop();
                let truths: Vec<TrueOutage> =
                    frozen.iter().map(|freeze| freeze.truth(&requests, *period / 2)).collect();
                backs.extend(truths.iter().map(|truth| truth.end));
                let slow = unrelated_slowdowns(&requests, &truths, *period / 2);
                let stalls = [&hidden[..], &slow, &unsure].concat().into();
                let cell = TargetConfig { mode: Mode::Freeze, tls: true, outages: frozen.len(), seed: args.seed };
                let one = Measured { cell, conn, truths, attempts, stalls };
                add(rows, *period, busy, &one);
            }
        }
        let fingerprint = cluster.fingerprint();
        Ok(format!(
            "{}: API server of {} ({}, Kubernetes {}), frozen {} times; after resuming, it took a median of {:.1} ms \
             to respond to all pending requests.",
            cpu_state(busy),
            node.name,
            fingerprint.provider,
            fingerprint.kubernetes,
            args.freezes * args.periods.len(),
            median(&backs)
        ))
    })
}

async fn cluster(name: &str) -> Result<Arc<dyn Cluster>> {
    let provider = KindProvider::default();
    // Never create a cluster here: an unknown name is probably a typo.
    let listed = provider.list().await?.into_iter().find(|listed| listed.name == name);
    let profile = listed.and_then(|listed| listed.profile).with_context(|| {
        let up = Remedy::ClusterUp { profile: "single".to_owned(), name: Some(name.to_owned()) };
        format!(
            "recoup has no cluster named {name:?}: see `{}`, or create it with `{up}`",
            Remedy::ClusterList
        )
    })?;
    let requested = ClusterRequest::new(&profile, Some(name.to_owned()))?;
    Ok(provider.obtain(&requested, &|message| eprintln!("{message}")).await?.0)
}

/// The median length of the spans, in milliseconds.
fn median(spans: &[(Offset, Offset)]) -> f64 {
    let mut all: Vec<Duration> = spans.iter().map(|(from, to)| to.since(*from)).collect();
    all.sort_unstable();
    all.get(all.len() / 2).map_or(f64::NAN, |span| span.as_secs_f64() * 1e3)
}

/// Runs the freezes. Also returns the intervals in which the start of a freeze is unknown.
async fn freezes(
    process: &Frozen,
    args: &args::Accuracy,
    period: Duration,
    clock: Clock,
) -> Result<(Vec<Freeze>, Vec<Stall>)> {
    let mut frozen = Vec::new();
    let mut unsure = Vec::new();
    let mut planned = Instant::now();
    for cycle in script(Mode::Freeze, period, args.freezes, args.seed) {
        planned = end(planned + cycle.up, Instant::now() + BETWEEN, period);
        sleep_until(planned).await;
        let began = Instant::now();
        let (before, _) = process.signal(Signal::STOP, clock)?;
        let stopped = process.stopped(clock)?;
        planned = end(planned + cycle.down, began, period);
        sleep_until(planned).await;
        let continued = process.signal(Signal::CONT, clock)?;
        if stopped.is_none() {
            unsure.push(Stall { from: before, to: continued.1 });
        }
        frozen.push(Freeze { stopped: (before, stopped.unwrap_or(continued.0)), continued });
    }
    Ok((frozen, unsure))
}

/// An API server process that is resumed on drop, or by a guard process if the benchmark is killed.
struct Frozen {
    process: Pid,
    guard: Child,
}

impl Frozen {
    /// Finds the local API server process that advertises this address.
    fn find(address: IpAddr) -> Result<Frozen> {
        let flag = format!("--advertise-address={address}");
        let mut found = Vec::new();
        for entry in fs::read_dir("/proc").context("listing processes requires Linux")?.flatten() {
            let Some(number) = entry.file_name().to_str().and_then(|name| name.parse::<i32>().ok()) else {
                continue;
            };
            let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let mut words = line.split(|byte| *byte == 0);
            let server = words.next().is_some_and(|program| program.ends_with(b"kube-apiserver"));
            if server && words.any(|word| word == flag.as_bytes()) {
                found.push(number);
            }
        }
        let [number] = found[..] else {
            bail!("expected one API server process for {address} on this host, but found {}", found.len());
        };
        let process = Pid::from_raw(number).context("invalid process ID")?;
        // The guard reads until this process exits for any reason, then resumes the API server.
        let mut guard = Command::new("sh");
        guard.arg("-c").arg(format!("trap '' INT TERM; cat >/dev/null; kill -CONT {number} 2>/dev/null"));
        let guard = guard.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
        Ok(Frozen { process, guard })
    }

    /// The API server's client certificate and key for kubelets. kubeadm allows this identity to read everything.
    fn identity(&self) -> Result<Vec<u8>> {
        let mut both = Vec::new();
        for end in ["crt", "key"] {
            let path = format!(
                "/proc/{}/root/etc/kubernetes/pki/apiserver-kubelet-client.{end}",
                self.process.as_raw_pid()
            );
            both.extend(fs::read(&path).with_context(|| format!("cannot read {path}; run as root"))?);
        }
        Ok(both)
    }

    /// Waits until all threads have stopped, which can take a while on a busy host, and returns the time. Prints a
    /// message and returns `None` on timeout.
    fn stopped(&self, clock: Clock) -> Result<Option<Offset>> {
        let deadline = clock.now().plus(STOPS_WITHIN);
        loop {
            let running_threads = self.running_threads()?;
            let now = clock.now();
            if running_threads.is_empty() {
                return Ok(Some(now));
            }
            if now > deadline {
                eprintln!(
                    "{} after SIGSTOP, some API server threads are still in state {running_threads}",
                    Span(STOPS_WITHIN)
                );
                return Ok(None);
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// The states of the API server's threads that have not stopped, one letter per thread.
    fn running_threads(&self) -> Result<String> {
        let tasks = format!("/proc/{}/task", self.process.as_raw_pid());
        let tasks = fs::read_dir(tasks).context("the API server exited")?.flatten();
        let states = tasks.filter_map(|task| {
            let stat = fs::read_to_string(task.path().join("stat")).ok()?;
            // The state follows the name, which is in parentheses and may contain any character.
            stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next())
        });
        Ok(states.filter(|state| *state != 'T').collect())
    }

    fn signal(&self, signal: Signal, clock: Clock) -> Result<(Offset, Offset)> {
        let before = clock.now();
        kill_process(self.process, signal).context("the API server could not be signalled")?;
        Ok((before, clock.now()))
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        let _ = kill_process(self.process, Signal::CONT);
        drop(self.guard.stdin.take());
        let _ = self.guard.wait();
    }
}
