//! `overhead`: CPU and memory use of the probing process at each probe rate. The servers run in a separate process.

use std::{
    fmt::Write as _,
    io::{BufRead as _, BufReader},
    process::{Child, Command, Stdio},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result, bail};
use recoup_engine::{overhead, recorder::Clock, runtime::real_time};
use recoup_model::{
    cluster::observation::Conn,
    probes::{Rate, Stream},
    time::Span,
};
use serde::Serialize;
use tokio::time::sleep;

use super::{
    args,
    cluster::{Address, Targets},
    machine::HostInfo,
    measure::{Probing, lateness, lost, read},
    table::write,
};

/// The same as the default probes: ten per second for each stream.
const PERIOD: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(1);
/// Warm-up time for opening connections and writing the first records.
const SETTLE: Duration = Duration::from_secs(2);
/// The highest rate measured with new TLS connections, which are expensive and rare in suites.
const MOST_NEW: u32 = 300;

/// The resource usage at one rate.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Used {
    connection: &'static str,
    /// The requested probes per second.
    rate: u32,
    /// The achieved probes per second.
    made: f64,
    failed: usize,
    lost: usize,
    /// Thousandths of one core.
    cpu: f64,
    /// Resident memory at the end, and its growth during the measurement, in MiB.
    memory: f64,
    growth: f64,
    /// How late attempts were sent, in milliseconds.
    median_lateness: f64,
    worst_lateness: f64,
}

/// Measures every rate and writes the table.
///
/// # Errors
/// If a measurement fails.
pub fn run(args: &args::Overhead) -> Result<()> {
    let machine = HostInfo::read();
    let most = args.rates.iter().max().copied().unwrap_or(0);
    let streams = |rate: u32| (f64::from(rate) * PERIOD.as_secs_f64()).round().max(1.0);
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a small positive number")]
    let count = streams(most) as usize;
    let servers = Servers::start(count)?;
    let mut all = Vec::new();
    for (conn, name) in [(Conn::Reused, "kept"), (Conn::New, "new")] {
        for rate in args.rates.iter().filter(|rate| conn == Conn::Reused || **rate <= MOST_NEW) {
            eprintln!("{rate} probes a second on {name} connections");
            #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a small number")]
            let count = streams(*rate) as usize;
            all.push(measure(&servers.addresses[..count], conn, name, *rate, args.duration.0)?);
        }
    }
    let markdown = markdown(&machine, &all)?;
    let json = serde_json::json!({ "machine": machine, "rows": all });
    write(&args.out, "overhead", &markdown, &serde_json::to_string_pretty(&json)?)
}

fn measure(
    addresses: &[Address],
    conn: Conn,
    name: &'static str,
    rate: u32,
    length: Duration,
) -> Result<Used> {
    let harness = real_time()?;
    harness.block_on(async {
        let asked = Rate { period: Span(PERIOD), timeout: Span(TIMEOUT), slow: None };
        let streams: Vec<Stream> =
            addresses.iter().map(|address| Stream::new(read(&address.name, conn), asked)).collect();
        let clock = Clock::start();
        let probing = Probing::start(streams, Arc::new(Targets::new(addresses)?), clock)?;
        sleep(SETTLE).await;
        let from = clock.now();
        let before = usage()?;
        sleep(length).await;
        let to = clock.now();
        let after = usage()?;
        let attempts = probing.stop().await.into_iter().flatten();
        let inside: Vec<_> = attempts.filter(|attempt| attempt.due >= from && attempt.due < to).collect();
        let seconds = to.since(from).as_secs_f64();
        let (median_lateness, worst_lateness) = lateness(&inside);
        #[expect(clippy::cast_precision_loss, reason = "counts and milliseconds of a minute")]
        Ok(Used {
            connection: name,
            rate,
            made: inside.len() as f64 / seconds,
            failed: inside.iter().filter(|attempt| !attempt.good()).count(),
            lost: lost(&inside),
            cpu: (after.cpu_ms - before.cpu_ms) as f64 / seconds,
            memory: after.rss_kib as f64 / 1024.0,
            growth: (after.rss_kib as f64 - before.rss_kib as f64) / 1024.0,
            median_lateness,
            worst_lateness,
        })
    })
}

/// The resource usage of this process.
pub fn usage() -> Result<overhead::Used> {
    overhead::used().context("the CPU use of this process can be read on Linux only")
}

fn markdown(machine: &HostInfo, all: &[Used]) -> Result<String> {
    let mut text = String::new();
    writeln!(text, "# Cost of the probes\n\n{}.\n", machine.describe())?;
    writeln!(text, "TLS, every stream ten times a second; CPU in thousandths of one core.\n")?;
    writeln!(
        text,
        "| connections | probes/s requested | achieved | failed | CPU | memory | growth | sent late: median | worst |"
    )?;
    writeln!(text, "| --- |{}", " ---: |".repeat(8))?;
    for used in all {
        let Used { connection, rate, made, failed, cpu, memory, growth, .. } = used;
        let median = used.median_lateness;
        let worst = used.worst_lateness;
        writeln!(
            text,
            "| {connection} | {rate} | {made:.0} | {failed} | {cpu:.0} | {memory:.0} MiB | {growth:+.1} MiB | {median:.1} ms | {worst:.1} ms |"
        )?;
    }
    Ok(text)
}

/// The servers' process. It exits with this process, which holds its standard input.
struct Servers {
    process: Child,
    addresses: Vec<Address>,
}

impl Servers {
    /// Starts `count` servers with TLS.
    fn start(count: usize) -> Result<Servers> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["serve", "--count", &count.to_string()]);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut line = String::new();
        if let Some(out) = process.stdout.take() {
            BufReader::new(out).read_line(&mut line)?;
        }
        let addresses: Vec<Address> =
            serde_json::from_str(&line).with_context(|| format!("the servers printed {line:?}"))?;
        if addresses.len() != count {
            bail!("expected {count} servers, but {} started", addresses.len());
        }
        Ok(Servers { process, addresses })
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        drop(self.process.stdin.take());
        let _ = self.process.wait();
    }
}
