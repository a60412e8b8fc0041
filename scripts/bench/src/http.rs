//! `http`: measures the cost of HTTP streams, and compares their outages with the server's own timestamps.
//! Requests "from a worker" go through a real sender pod on a loopback address.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    net::{IpAddr, Ipv4Addr},
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use async_trait::async_trait;
use recoup_clusters::{
    Attempt, Observer,
    kubernetes::{DeclaredStream as _, HttpStream, SenderClient},
};
use recoup_engine::{overhead::used_by, recorder::Clock, runtime::real_time};
use recoup_judge::analysis::outage::outages;
use recoup_model::{
    cluster::{
        observation::{Failure, Observation, Observed},
        topology::Fingerprint,
    },
    probes::{Rate, Stream},
    result::Outage,
    streams::{Connection, Http, Origin, StreamType as _, Tls},
};
use recoup_node::TOKEN_HASH;
use serde::Serialize;
use tokio::{runtime::Runtime, time::sleep};

use super::{
    agent::{Running, install},
    args, cell,
    cluster::fingerprint,
    machine::HostInfo,
    measure::Probing,
    overhead::{Servers, usage},
    script::{Mode, script},
    table::write,
    target::{Target, TrueOutage},
};

const PERIOD: Duration = Duration::from_millis(100);
const SETTLE: Duration = Duration::from_secs(2);
const SENDER_POD: Ipv4Addr = Ipv4Addr::new(127, 0, 2, 1);
/// The goal for ten streams: percent of a core, and MiB.
const GOAL: (f64, f64) = (5.0, 10.0);
/// Every combination of request origin and connection type.
const WAYS: [(Origin, Connection); 4] = [
    (Origin::Here, Connection::New),
    (Origin::Here, Connection::Kept),
    (Origin::Workers, Connection::New),
    (Origin::Workers, Connection::Kept),
];

/// The resource usage of the streams, relative to a run without streams.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Cost {
    from: Origin,
    connection: Connection,
    tls: bool,
    answered_per_second: f64,
    /// Percent of a core.
    cpu: f64,
    #[serde(rename = "proberCpu")]
    sender_pod_cpu: f64,
    memory_mib: f64,
}

/// The outages of one stream, compared with the server's own times.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Compared {
    mode: Mode,
    from: Origin,
    connection: Connection,
    outages: usize,
    /// True outages that were reported as one, with bounds that contain their start and end.
    within_bounds: usize,
    /// Reported outages that do not overlap a true outage.
    invented: usize,
    /// The mean of the reported length minus the true length.
    mean_error_ms: f64,
    worst_error_ms: f64,
}

/// Measures cost and accuracy, and writes the tables.
///
/// # Errors
/// If a measurement fails, or a goal is missed. For a missed goal, the tables are still written.
pub fn run(args: &args::Http) -> Result<()> {
    let (costs, compared) = measure(args)?;
    let machine = HostInfo::read();
    let mut text = format!("# HTTP streams\n\n{}.\n\n", machine.describe());
    writeln!(
        text,
        "{} streams at 100 ms, relative to a run without streams. CPU in percent of a core.\n",
        args.streams
    )?;
    writeln!(
        text,
        "| from | connection | TLS | responses/s | CPU | memory | CPU of the sender pod |\n| --- | --- | --- |{}",
        " ---: |".repeat(4)
    )?;
    for Cost { from, connection, tls, answered_per_second, cpu, sender_pod_cpu, memory_mib } in &costs {
        writeln!(
            text,
            "| {from:?} | {connection:?} | {tls} | {answered_per_second:.0} | {cpu:.1} | {memory_mib:+.1} MiB | {sender_pod_cpu:.1} |"
        )?;
    }
    writeln!(
        text,
        "\n| outage | from | connection | number | within bounds | invented | error: mean | worst |\n| --- | --- | --- |{}",
        " ---: |".repeat(5)
    )?;
    for Compared {
        mode,
        from,
        connection,
        outages,
        within_bounds,
        invented,
        mean_error_ms,
        worst_error_ms,
    } in &compared
    {
        writeln!(
            text,
            "| {mode} | {from:?} | {connection:?} | {outages} | {within_bounds} | {invented} | {mean_error_ms:+.0} ms | {worst_error_ms:.0} ms |"
        )?;
    }
    let json = serde_json::json!({ "machine": machine, "costs": costs, "outages": compared });
    write(&args.out, "http", &text, &serde_json::to_string_pretty(&json)?)?;
    let tens = (args.streams as f64 / 10.0).max(1.0);
    let is_cheap = |cost: &Cost| cost.cpu <= GOAL.0 * tens && cost.memory_mib <= GOAL.1 * tens;
    ensure!(
        costs.iter().all(is_cheap),
        "ten streams cost more than {} % of a core or {} MiB",
        GOAL.0,
        GOAL.1
    );
    ensure!(
        compared.iter().all(|one| one.within_bounds == one.outages),
        "a true outage was outside the reported bounds"
    );
    Ok(())
}

fn measure(args: &args::Http) -> Result<(Vec<Cost>, Vec<Compared>)> {
    let dir = tempfile::tempdir()?;
    let program = dir.path().join("recoup-node");
    install(&program)?;
    let mut command = Command::new(&program);
    command
        .arg("prober")
        .env("HOST_IP", SENDER_POD.to_string())
        .env(TOKEN_HASH, SenderClient::new()?.token_hash());
    let sender_pod = Running(command.stdin(Stdio::null()).spawn()?);
    let harness = real_time()?;
    let servers = real_time()?;
    let measured = harness.block_on(async {
        let costs = costs(args, sender_pod.0.id()).await?;
        Ok((costs, compare(args.outages, &servers).await?))
    });
    servers.shutdown_background();
    measured
}

/// HTTP streams by name.
struct Requests {
    fingerprint: Fingerprint,
    streams: BTreeMap<String, HttpStream>,
}

#[async_trait]
impl Observer for Requests {
    fn fingerprint(&self) -> &Fingerprint {
        &self.fingerprint
    }

    async fn observe(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure> {
        let sender_pod = matches!(observation, Observation::Declared { from: Some(_), .. })
            .then_some(IpAddr::V4(SENDER_POD));
        self.streams[&observation.stream()].attempt(sender_pod, attempt).await
    }
}

/// Starts one stream for each request in `all`.
fn start(all: &[Http], rate: Rate, clock: Clock) -> Result<Probing> {
    let mut streams = BTreeMap::new();
    let mut planned = Vec::new();
    let sender_pods = SenderClient::new()?;
    for (number, settings) in all.iter().enumerate() {
        let from = settings.is_from_workers().then(|| "worker".to_owned());
        let stream =
            Stream::new(Observation::Declared { name: format!("s{number}"), from, operation: false }, rate);
        streams.insert(stream.name.clone(), HttpStream::of_url(settings, sender_pods.clone())?);
        planned.push(stream);
    }
    Probing::start(planned, Arc::new(Requests { fingerprint: fingerprint(Vec::new()), streams }), clock)
}

fn settings(url: &str, (from, connection): (Origin, Connection)) -> Http {
    let tls = url.starts_with("https").then(|| Tls { insecure: true, ..Tls::default() });
    Http { url: Some(url.to_owned()), from: Some(from), connection, tls, ..Http::default() }
}

async fn costs(args: &args::Http, sender_pod: u32) -> Result<Vec<Cost>> {
    // Returns responses per second, the CPU usage of this process and of the sender pod, and the final memory
    // usage.
    let used = async |all: &[Http]| {
        let clock = Clock::start();
        let seconds = args.duration.0.as_secs_f64();
        let probing = start(all, Http::default().rate(), clock)?;
        let read =
            || anyhow::Ok((clock.now(), usage()?, used_by(sender_pod).context("the sender pod exited")?));
        sleep(SETTLE).await;
        let before = read()?;
        sleep(args.duration.0).await;
        let after = read()?;
        let attempts = probing.stop().await.into_iter().flatten();
        let responses = attempts.filter(|one| one.good() && (before.0..after.0).contains(&one.due)).count();
        let percent = |from: u64, to: u64| (to - from) as f64 / 10.0 / seconds;
        let own = percent(before.1.cpu_ms, after.1.cpu_ms);
        let other = percent(before.2.cpu_ms, after.2.cpu_ms);
        anyhow::Ok((responses as f64 / seconds, own, other, after.1.rss_kib as f64 / 1024.0))
    };
    let (_, idle_cpu, _, idle_memory) = used(&[]).await?;
    let mut all = Vec::new();
    for tls in [false, true] {
        let server = Servers::start_with(1, tls)?;
        for (from, connection) in WAYS {
            let streams = vec![settings(&server.addresses[0].url, (from, connection)); args.streams];
            let (answered_per_second, cpu, sender_pod_cpu, memory) = used(&streams).await?;
            ensure!(answered_per_second > 0.0, "no request from {from:?} succeeded");
            let cpu = cpu - idle_cpu;
            let memory_mib = memory - idle_memory;
            all.push(Cost { from, connection, tls, answered_per_second, cpu, sender_pod_cpu, memory_mib });
        }
    }
    Ok(all)
}

/// Runs outages of known length on test servers, and probes each server in all [`WAYS`].
async fn compare(count: usize, servers: &Runtime) -> Result<Vec<Compared>> {
    let clock = Clock::start();
    let modes = [Mode::Refuse, Mode::Reset, Mode::Hang];
    let mut all = Vec::new();
    let mut playing = Vec::new();
    for (number, mode) in (0x4000..).zip(modes) {
        let mut target = servers.spawn(Target::open(number, mode, false, Duration::ZERO)).await??;
        all.extend(WAYS.map(|way| settings(&target.url(), way)));
        playing.push(servers.spawn(async move {
            let truths = target.play(20, &script(mode, PERIOD, count, number.into()), PERIOD, clock).await;
            tokio::spawn(async move { target.serve().await });
            truths
        }));
    }
    let probing = start(&all, cell::rate(PERIOD), clock)?;
    let mut truths = Vec::new();
    for played in playing {
        truths.push(played.await??);
    }
    sleep(SETTLE).await;
    let each = modes.into_iter().zip(&truths).flat_map(|(mode, truths)| WAYS.map(|way| (mode, way, truths)));
    let seen = each.zip(probing.stop().await);
    Ok(seen.map(|((mode, way, truths), attempts)| score(mode, way, truths, &outages(&attempts))).collect())
}

fn score(
    mode: Mode,
    (from, connection): (Origin, Connection),
    truths: &[TrueOutage],
    seen: &[Outage],
) -> Compared {
    let overlaps =
        |outage: &Outage, truth: &TrueOutage| outage.from <= truth.end.1 && outage.lasts_until(truth.start.0);
    let mut within_bounds = 0;
    let mut errors = Vec::new();
    for truth in truths {
        let found: Vec<&Outage> = seen.iter().filter(|outage| overlaps(outage, truth)).collect();
        let [outage] = found[..] else { continue };
        let has_start = outage.start_low <= truth.start.1 && truth.start.0 <= outage.start_high;
        let has_end = outage.end_low <= truth.end.1 && outage.to.is_some_and(|to| truth.end.0 <= to);
        within_bounds += usize::from(has_start && has_end);
        let length = truth.end.0.since(truth.start.0);
        errors.push((outage.length(truth.end.1).as_secs_f64() - length.as_secs_f64()) * 1e3);
    }
    Compared {
        mode,
        from,
        connection,
        outages: truths.len(),
        within_bounds,
        invented: seen.iter().filter(|outage| !truths.iter().any(|truth| overlaps(outage, truth))).count(),
        mean_error_ms: errors.iter().sum::<f64>() / errors.len() as f64,
        worst_error_ms: errors.iter().fold(0.0, |worst, error| error.abs().max(worst)),
    }
}
