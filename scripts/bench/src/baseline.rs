//! `baseline`: measures the CPU time that probing adds to a host with an idle kind cluster, for any version
//! of recoup.

use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};

use anyhow::{Context as _, Result, bail};
use recoup_clusters::kind::processors::total;
use recoup_engine::reader::Records;
use recoup_model::{
    record::{
        event::{Event, Phase},
        processors::Processors,
    },
    time::Offset,
};
use serde::Serialize;

use crate::{machine::HostInfo, table::write};

/// How long the idle host is measured before and after a run: a multiple of the kubelets' 10 s period.
const IDLE_WINDOW: Duration = Duration::from_secs(20);
/// How long the cluster takes to become idle after a run.
const SETTLE: Duration = Duration::from_secs(5);
/// A reading that is due at the end of the baseline is recorded within this time.
const LATE: Duration = Duration::from_millis(500);

/// Arguments of `baseline`.
#[derive(clap::Args, Clone, Debug)]
pub struct Args {
    /// The recoup binaries to compare. They reuse the cluster of an earlier `recoup run`. The host must be
    /// otherwise idle.
    #[arg(required = true)]
    recoup: Vec<PathBuf>,
    /// The id or the file of one experiment [default: a cordon after a baseline of 30 s].
    #[arg(long)]
    experiment: Option<PathBuf>,
    /// Output directory for baseline.md and baseline.json.
    #[arg(long, default_value = "target/bench")]
    out: PathBuf,
}

/// The CPU usage of the host and of recoup's process, in cores.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row<'a> {
    recoup: &'a Path,
    #[serde(rename = "atRest")]
    idle: f64,
    probed: f64,
    own: f64,
}

/// Measures each binary, and writes the table.
///
/// # Errors
/// If a run recorded fewer than two CPU readings during its baseline.
pub fn run(args: &Args) -> Result<()> {
    let machine = HostInfo::read();
    let mut text = format!("# Cost of a baseline\n\n{}. In cores:\n\n", machine.describe());
    text += "| binary | idle | in the baseline | added | by recoup's process |\n| --- | ---: | ---: | ---: | ---: |\n";
    let mut before = idle()?;
    let mut rows = Vec::new();
    for recoup in &args.recoup {
        let [probed, own] = measure(recoup, args).with_context(|| recoup.display().to_string())?;
        thread::sleep(SETTLE);
        let after = idle()?;
        let idle = after.midpoint(std::mem::replace(&mut before, after));
        let name = recoup.display();
        let added = probed - idle;
        writeln!(text, "| {name} | {idle:.2} | {probed:.2} | {added:.2} | {own:.3} |")?;
        rows.push(Row { recoup, idle, probed, own });
    }
    let json = serde_json::json!({ "machine": machine, "rows": rows });
    write(&args.out, "baseline", &text, &format!("{json:#}"))
}

fn cores(from_ms: u64, to_ms: u64, time: Duration) -> f64 {
    Duration::from_millis(to_ms.saturating_sub(from_ms)).div_duration_f64(time)
}

fn idle() -> Result<f64> {
    let busy = || total().map(|all| all.busy_ms).context("the host's CPU use can be read on Linux only");
    let before = busy()?;
    thread::sleep(IDLE_WINDOW);
    Ok(cores(before, busy()?, IDLE_WINDOW))
}

/// Returns the CPU usage of the host and of recoup during a baseline, in cores. The verdict is ignored.
fn measure(recoup: &Path, args: &Args) -> Result<[f64; 2]> {
    // Keep the directory, because `recoup heal` needs the undo log if the run crashes.
    fs::create_dir_all(&args.out).with_context(|| args.out.display().to_string())?;
    let dir = tempfile::Builder::new().prefix("baseline-").tempdir_in(&args.out)?.keep();
    let cordon = dir.join("cordon.yaml");
    let runs = dir.join("runs");
    fs::write(&cordon, include_str!("baseline.yaml"))?;
    let experiment = args.experiment.as_ref().unwrap_or(&cordon);
    let options = ["run", "--cluster", "kind", "--retries", "0", "--runs"];
    let status = Command::new(recoup).args(options).arg(&runs).arg(experiment).status()?;
    let run =
        fs::read_dir(runs).into_iter().flatten().flatten().map(|entry| entry.path()).find(|one| one.is_dir());
    let readings = readings(&run.with_context(|| format!("recoup wrote no record ({status})"))?)?;
    let [(from, first), .., (to, last)] = readings[..] else {
        bail!("the baseline has fewer than two CPU readings, which are taken every 5 s ({status})");
    };
    let time = to.since(from);
    Ok([cores(first.busy_ms, last.busy_ms, time), cores(first.harness_ms, last.harness_ms, time)])
}

/// The host's CPU readings from the start of the probes to the first fault.
fn readings(run: &Path) -> Result<Vec<(Offset, Processors)>> {
    let mut all = Vec::new();
    let mut end = Offset(u64::MAX);
    for record in Records::open(run)? {
        let record = record?;
        match record.event {
            Event::Processors(reading) if record.at <= end => all.push((record.at, reading)),
            Event::PhaseStarted { phase: Phase::Fault | Phase::Cleanup } => {
                end = end.min(record.at.plus(LATE))
            }
            _ => {}
        }
    }
    Ok(all)
}
