//! Runs the comparison with other tools, and writes its tables.

use std::{
    fmt::Write as _,
    fs,
    path::{self, PathBuf},
    thread,
    time::Duration,
};

use anyhow::{Context as _, Result, anyhow, ensure};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use recoup_engine::runtime::real_time;
use serde::Serialize;

use super::{
    experiments::{ALL, Experiment},
    gate::Gate,
    shop::{Shop, State},
    tools::{Tool, ToolResult},
};
use crate::{machine::HostInfo, table::write};

/// The lengths of the outages in milliseconds, and how often each occurs.
const LENGTHS: [u64; 6] = [30, 60, 120, 300, 600, 1200];
const TIMES: usize = 5;
/// Milliseconds between two outages: long enough for every tool to receive a response.
const PAUSES: std::ops::Range<u64> = 1200..2200;
/// The length of the window that contains all outages, in seconds.
const ALL_OUTAGES: u64 = 75;

/// Arguments of `peers`.
#[derive(clap::Args, Clone, Debug)]
pub struct Args {
    /// An otherwise unused kind cluster. The benchmark cordons its nodes, and needs kubectl and GNU time.
    #[arg(long)]
    cluster: String,
    /// The recoup binary: an absolute path, or a name in the PATH.
    #[arg(long, default_value = "recoup")]
    pub(super) recoup: PathBuf,
    /// The Chaos Toolkit command, with chaostoolkit-kubernetes installed.
    #[arg(long, default_value = "chaos")]
    pub(super) chaos: PathBuf,
    /// The PowerfulSeal command [default: PowerfulSeal is skipped].
    #[arg(long)]
    pub(super) powerfulseal: Option<PathBuf>,
    /// Compare only the outages and the cost of recoup and Chaos Toolkit at the same period.
    #[arg(long)]
    only_cost: bool,
    /// Output directory for peers.md, peers.json, and the output of every run.
    #[arg(long, default_value = "target/bench")]
    out: PathBuf,
}

/// The result of one experiment in one tool.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Verdict {
    experiment: &'static str,
    is_broken: bool,
    tool: String,
    outcome: ToolResult,
}

/// The outages that one tool noticed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Noticed {
    tool: String,
    /// For each of [`LENGTHS`], the number of outages during which the tool sent a request.
    met: Vec<usize>,
    outcome: ToolResult,
}

/// The shortest length such that the tool sent a request during every outage of at least that length.
fn shortest(met: &[usize]) -> Option<u64> {
    LENGTHS.iter().zip(met).rev().take_while(|(_, met)| **met == TIMES).last().map(|(length, _)| *length)
}

struct Bench<'a> {
    args: &'a Args,
    shop: Shop,
    gate: Gate,
    /// The tools' working directory.
    dir: PathBuf,
}

/// Runs the comparison, and writes its tables.
///
/// # Errors
/// If a tool cannot be run, or a verdict is wrong; the tables are written first.
pub fn run(args: &Args) -> Result<()> {
    let machine = HostInfo::read();
    let runtime = real_time()?;
    let secret = tempfile::tempdir()?;
    fs::create_dir_all(&args.out).with_context(|| args.out.display().to_string())?;
    let dir = tempfile::Builder::new().prefix("peers-").tempdir_in(path::absolute(&args.out)?)?.keep();
    let shop = Shop::deploy(&args.cluster, secret.path())?;
    let bench = Bench { args, gate: Gate::open(&runtime, shop.address()?)?, shop, dir };
    let verdicts = if args.only_cost { Vec::new() } else { bench.verdicts()? };
    let slower = (!args.only_cost).then_some(Tool::ChaosToolkit(Some(1.0)));
    let tools = [Some(Tool::Recoup), slower, Some(Tool::ChaosToolkit(Some(0.1)))];
    let noticed: Vec<Noticed> =
        tools.into_iter().flatten().map(|tool| bench.noticed(tool)).collect::<Result<_>>()?;
    let json = serde_json::json!({ "machine": machine, "verdicts": verdicts, "lengthsMs": LENGTHS, "noticed": noticed });
    write(&args.out, "peers", &markdown(&machine, &verdicts, &noticed)?, &format!("{json:#}"))?;
    let is_right = |one: &Verdict| one.outcome.verdict == if one.is_broken { "fail" } else { "pass" };
    ensure!(
        verdicts.iter().all(is_right),
        "a verdict does not match the shop's state; see {}",
        bench.dir.display()
    );
    Ok(())
}

impl Bench<'_> {
    fn run(&self, tool: Tool, experiment: &Experiment, state: State) -> Result<ToolResult> {
        let dir = self.dir.join(format!("{}, {state:?}, {}", experiment.name, tool.name()));
        let outcome = tool.run(self.args, &self.shop, experiment, &self.gate.url, &dir)?;
        eprintln!("{}, {state:?}, {}: {}", experiment.name, tool.name(), outcome.verdict);
        Ok(outcome)
    }

    fn verdicts(&self) -> Result<Vec<Verdict>> {
        let seal = self.args.powerfulseal.as_ref().map(|_| Tool::PowerfulSeal);
        let mut all = Vec::new();
        for experiment in &ALL {
            for state in [State::Healthy, experiment.broken] {
                for tool in [Tool::Recoup, Tool::ChaosToolkit(None)].into_iter().chain(seal) {
                    self.shop.prepare(state)?;
                    let outcome = self.run(tool, experiment, state)?;
                    let is_broken = state != State::Healthy;
                    all.push(Verdict { experiment: experiment.name, is_broken, tool: tool.name(), outcome });
                }
            }
        }
        Ok(all)
    }

    /// Runs the first experiment with a long pause, and injects the same outages for every tool during the
    /// pause.
    fn noticed(&self, tool: Tool) -> Result<Noticed> {
        self.shop.prepare(State::Healthy)?;
        let experiment = Experiment { name: "outages", pause: ALL_OUTAGES, ..ALL[0] };
        thread::scope(|scope| {
            let running = scope.spawn(|| self.run(tool, &experiment, State::Healthy));
            self.shop.wait_for_fault()?;
            let mut random = StdRng::seed_from_u64(1);
            let mut is_met = |length: u64| {
                thread::sleep(Duration::from_millis(random.random_range(PAUSES)));
                self.gate.outage(Duration::from_millis(length))
            };
            let met = LENGTHS.map(|length| (0..TIMES).filter(|_| is_met(length)).count());
            let outcome =
                running.join().map_err(|_| anyhow!("the thread for {} panicked", tool.name()))??;
            Ok(Noticed { tool: tool.name(), met: met.to_vec(), outcome })
        })
    }
}

fn markdown(machine: &HostInfo, verdicts: &[Verdict], noticed: &[Noticed]) -> Result<String> {
    let cost = |one: &ToolResult| format!("{:.1} s | {:.0} MiB", one.cpu_seconds, one.memory_mib);
    let mut text = format!("# recoup compared with other tools\n\n{}.\n\n", machine.describe());
    text +=
        "| experiment | shop | tool | verdict | CPU | memory |\n| --- | --- | --- | --- | ---: | ---: |\n";
    for Verdict { experiment, is_broken, tool, outcome } in verdicts {
        let state = if *is_broken { "broken" } else { "healthy" };
        writeln!(text, "| {experiment} | {state} | {tool} | {} | {} |", outcome.verdict, cost(outcome))?;
    }
    let lengths: String = LENGTHS.iter().map(|length| format!(" {length} ms |")).collect();
    writeln!(text, "\nOutages that affected a request, out of {TIMES} per length, in {ALL_OUTAGES} s:\n")?;
    writeln!(text, "| tool |{lengths} all from | in its report | CPU | memory |")?;
    writeln!(text, "| --- |{}", " ---: |".repeat(LENGTHS.len() + 4))?;
    for Noticed { tool, met, outcome } in noticed {
        let counts: String = met.iter().map(|met| format!(" {met} |")).collect();
        let from = shortest(met).map_or("none".to_owned(), |length| format!("{length} ms"));
        let all: usize = met.iter().sum();
        writeln!(text, "| {tool} |{counts} {from} | {} of {all} | {} |", outcome.outages, cost(outcome))?;
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_counts_only_if_no_longer_outage_was_missed() {
        assert_eq!(shortest(&[5, 5, 4, 5, 5, 5]), Some(300));
        assert_eq!(shortest(&[5, 5, 5, 5, 5, 4]), None);
    }
}
