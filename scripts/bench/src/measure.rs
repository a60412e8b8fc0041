//! Runs the outage scripts of a group of targets while recoup probes them.

use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, Result};
use recoup_clusters::Observer;
use recoup_engine::{
    overhead::Saturation,
    probes::{self, LastResponses},
    recorder::{Clock, Recorder},
    runtime::real_time,
};
use recoup_judge::analysis::{
    attempt::{Attempt, AttemptStatus},
    timeline::Timeline,
};
use recoup_model::{
    cluster::observation::{Conn, Endpoint, Freshness, Observation},
    plan::{ResolvedPlan, builtin::builtin},
    probes::Stream,
};
use tokio::{runtime::Runtime, sync::mpsc, task::JoinSet, time::sleep};

use super::{
    cell::{CONNS, TargetConfig, late, rate},
    cluster::{Address, Targets},
    heartbeat::{Heartbeat, Stall},
    script::script,
    target::{Target, TrueOutage},
};

/// Undisturbed probing before the first outage, in periods.
const SETTLE: u32 = 40;
/// Probing after the last outage, in periods: longer than any attempt's timeout.
const AFTER: u32 = 15;

/// One stream's measurements, with the ground truth of its target.
pub struct Measured {
    /// The target's configuration.
    pub cell: TargetConfig,
    /// The connection type.
    pub conn: Conn,
    /// The true outages.
    pub truths: Vec<TrueOutage>,
    /// The probe attempts.
    pub attempts: Vec<Attempt>,
    /// Scheduler stalls and unrelated server slowdowns.
    pub stalls: Arc<[Stall]>,
}

/// A placeholder plan; only its streams are used.
fn plan(streams: Vec<Stream>) -> Result<ResolvedPlan> {
    let plans = builtin()?;
    let mut plan = plans.into_iter().next().context("no suite is built in")?;
    plan.id = "bench".into();
    Ok(ResolvedPlan { streams, ..plan.into() })
}

/// A read through one server.
pub fn read(name: &str, conn: Conn) -> Observation {
    Observation::ApiRead { via: Endpoint::Node(name.to_owned()), conn, from: Freshness::Cache }
}

/// Running probes, recorded and read back as in a real run.
pub struct Probing {
    plan: ResolvedPlan,
    observer: Arc<dyn Observer>,
    recorder: Recorder,
    probes: JoinSet<()>,
    _dir: tempfile::TempDir,
}

impl Probing {
    /// Starts the probes. Must be called within a Tokio runtime.
    pub fn start(streams: Vec<Stream>, observer: Arc<dyn Observer>, clock: Clock) -> Result<Probing> {
        let dir = tempfile::tempdir()?;
        let recorder = Recorder::create(&dir.path().join("events.jsonl"), clock, Arc::new(|_| {}))?;
        recorder.begin_experiment();
        let probes =
            probes::start(&streams, &observer, &recorder, LastResponses::default(), &Saturation::default());
        Ok(Probing { plan: plan(streams)?, observer, recorder, probes, _dir: dir })
    }

    /// Stops probing, and returns each stream's attempts as the judge sees them.
    pub async fn stop(mut self) -> Vec<Vec<Attempt>> {
        self.probes.shutdown().await;
        let mut timeline = Timeline::new(&self.plan, self.observer.fingerprint());
        for record in self.recorder.experiment() {
            timeline.push(&record);
        }
        timeline.series.into_iter().map(|series| series.attempts).collect()
    }
}

/// Runs the outage scripts of one group while probing it. The targets run on a separate runtime.
///
/// # Errors
/// If a target cannot be opened, or reopened after an outage.
pub fn measure(group: &[TargetConfig], period: Duration) -> Result<Vec<Measured>> {
    let servers = real_time()?;
    let harness = real_time()?;
    let measured = harness.block_on(play_and_probe(group, period, &servers));
    servers.shutdown_background();
    measured
}

async fn play_and_probe(
    group: &[TargetConfig],
    period: Duration,
    servers: &Runtime,
) -> Result<Vec<Measured>> {
    let clock = Clock::start();
    let mut targets = Vec::new();
    let mut addresses = Vec::new();
    for (number, cell) in (0_u16..).zip(group) {
        let mode = cell.mode;
        let tls = cell.tls;
        let target =
            servers.spawn(async move { Target::open(number, mode, tls, late(period)).await }).await??;
        let authority = target.authority().map(<[u8]>::to_vec);
        addresses.push(Address { name: format!("target-{number}"), url: target.url(), authority });
        targets.push(target);
    }
    let streams: Vec<Stream> = addresses
        .iter()
        .flat_map(|address| CONNS.map(|conn| Stream::new(read(&address.name, conn), rate(period))))
        .collect();
    let probing = Probing::start(streams, Arc::new(Targets::new(&addresses)?), clock)?;

    let (sender, mut receiver) = mpsc::unbounded_channel();
    let mut tasks = Vec::new();
    for (number, (mut target, cell)) in targets.into_iter().zip(group).enumerate() {
        let script = script(cell.mode, period, cell.outages, cell.seed);
        let sender = sender.clone();
        tasks.push(servers.spawn(async move {
            let played = target.play(SETTLE, &script, period, clock).await;
            let over = played.is_err();
            let _ = sender.send((number, played));
            // Keep serving until the other targets finish, so that the load stays constant.
            if !over {
                target.serve().await;
            }
        }));
    }
    drop(sender);
    let heartbeat = Heartbeat::start(clock);
    let mut truths: Vec<Vec<TrueOutage>> = vec![Vec::new(); group.len()];
    for _ in group {
        let (number, played) = receiver.recv().await.context("a test server stopped early")?;
        truths[number] = played?;
    }
    sleep(period * AFTER).await;
    let seen = probing.stop().await;
    tasks.iter().for_each(tokio::task::JoinHandle::abort);

    let stalls = heartbeat.stop();
    let pairs =
        group.iter().zip(truths).flat_map(|(cell, truths)| CONNS.map(|conn| (*cell, conn, truths.clone())));
    Ok(pairs
        .zip(seen)
        .map(|((cell, conn, truths), attempts)| Measured {
            cell,
            conn,
            truths,
            attempts,
            stalls: Arc::clone(&stalls),
        })
        .collect())
}

/// Counts attempts without a result because the observer failed or stalled.
pub fn lost(attempts: &[Attempt]) -> usize {
    attempts.iter().filter(|attempt| attempt.outcome == AttemptStatus::Lost).count()
}

/// How late attempts were sent, in milliseconds: median and worst.
pub fn lateness(attempts: &[Attempt]) -> (f64, f64) {
    let mut late: Vec<f64> = attempts.iter().map(|a| a.sent.since(a.due).as_secs_f64() * 1e3).collect();
    late.sort_by(f64::total_cmp);
    (late.get(late.len() / 2).copied().unwrap_or(0.0), late.last().copied().unwrap_or(0.0))
}
