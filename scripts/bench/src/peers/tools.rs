//! Runs one experiment in one tool, and reads its verdict and its cost.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, bail};
use serde::Serialize;
use serde_json::Value;

use super::{
    Args,
    experiments::Experiment,
    shop::{Shop, output},
};

/// A tool, and how it is run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Tool {
    /// recoup, running a suite imported from the Chaos Toolkit file.
    Recoup,
    /// Chaos Toolkit. With a period in seconds, it also checks during the experiment.
    ChaosToolkit(Option<f64>),
    /// PowerfulSeal.
    PowerfulSeal,
}

/// A tool's verdict and resource usage.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ToolResult {
    /// `pass`, `fail` or `inconclusive`.
    pub verdict: String,
    /// The number of outages that the tool reported.
    pub outages: usize,
    /// User and system time.
    pub cpu_seconds: f64,
    /// Peak resident memory.
    pub memory_mib: f64,
}

impl Tool {
    /// The tool's name in the tables.
    pub fn name(self) -> String {
        match self {
            Tool::Recoup => "recoup".to_owned(),
            Tool::ChaosToolkit(None) => "Chaos Toolkit".to_owned(),
            Tool::ChaosToolkit(Some(period)) => format!("Chaos Toolkit, every {period} s"),
            Tool::PowerfulSeal => "PowerfulSeal".to_owned(),
        }
    }

    /// Runs the experiment in a new directory, which keeps the tool's files and output.
    pub fn run(
        self,
        args: &Args,
        shop: &Shop,
        experiment: &Experiment,
        url: &str,
        dir: &Path,
    ) -> Result<ToolResult> {
        fs::create_dir_all(dir)?;
        fs::write(dir.join("experiment.json"), format!("{:#}", experiment.for_chaos_toolkit(url)))?;
        let mut command = Command::new("time");
        command.current_dir(dir).env("KUBECONFIG", &shop.kubeconfig).args([
            "--quiet",
            "--format=%U %S %M",
            "--output=cost",
        ]);
        match self {
            Tool::Recoup => {
                let import = ["import", "experiment.json", "--out", "suite.yaml"];
                output(Command::new(&args.recoup).current_dir(dir).args(import))?;
                command.arg(&args.recoup).args([
                    "run",
                    "suite.yaml",
                    "--runs",
                    "runs",
                    "--disrupt",
                    &shop.context,
                ]);
            }
            Tool::ChaosToolkit(period) => {
                command.arg(&args.chaos).args(["--no-version-check", "run", "experiment.json"]);
                if let Some(period) = period {
                    command.args([
                        "--hypothesis-strategy=continuously",
                        &format!("--hypothesis-frequency={period}"),
                    ]);
                }
            }
            Tool::PowerfulSeal => {
                fs::write(dir.join("policy.yaml"), format!("{:#}", experiment.for_powerfulseal(url)))?;
                command.arg(args.powerfulseal.as_ref().context("--powerfulseal is not set")?);
                command
                    .args(["autonomous", "--headless", "--policy-file", "policy.yaml", "--kubeconfig"])
                    .arg(&shop.restricted);
            }
        }
        let log = File::create(dir.join("output"))?;
        let status = command.stdout(log.try_clone()?).stderr(log).status().context("GNU time")?;
        let read = || {
            let (verdict, outages) = self.verdict(dir, status.success())?;
            let cost = fs::read_to_string(dir.join("cost"))?;
            let cost: Vec<f64> = cost.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
            let [user, system, kib] = cost[..] else { bail!("unexpected output from GNU time: {cost:?}") };
            Ok(ToolResult { verdict, outages, cpu_seconds: user + system, memory_mib: kib / 1024.0 })
        };
        read().with_context(|| format!("{} has no result; see {}", self.name(), dir.join("output").display()))
    }

    /// Reads the verdict and the outage count from the tool's report. An exit code cannot distinguish a
    /// failed experiment from a crash.
    fn verdict(self, dir: &Path, has_succeeded: bool) -> Result<(String, usize)> {
        let json = |path: PathBuf| anyhow::Ok(serde_json::from_slice::<Value>(&fs::read(path)?)?);
        let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
        Ok(match self {
            Tool::Recoup => {
                let run = fs::read_dir(dir.join("runs"))?.next().context("there is no run")??;
                let result = &json(run.path().join("results.json"))?["experiments"][0];
                let shop = items(&result["streams"]).into_iter().filter(|stream| stream["name"] == "shop");
                let verdict = result["verdict"].as_str().context("there is no verdict")?;
                (verdict.to_owned(), shop.map(|stream| items(&stream["outages"]).len()).sum())
            }
            Tool::ChaosToolkit(_) => {
                let journal = json(dir.join("journal.json"))?;
                let during = items(&journal["steady_states"]["during"]);
                let met: Vec<bool> = during.iter().map(|one| one["steady_state_met"] == true).collect();
                let verdict = match (journal["deviated"] == true, journal["status"] == "completed") {
                    (true, _) => "fail",
                    (false, true) => "pass",
                    (false, false) => "inconclusive",
                };
                (verdict.to_owned(), met.chunk_by(|a, b| a == b).filter(|alike| !alike[0]).count())
            }
            // By default, PowerfulSeal exits with 0 after a failed step.
            Tool::PowerfulSeal
                if fs::read_to_string(dir.join("output"))?.contains("Step returned failure") =>
            {
                ("fail".to_owned(), 0)
            }
            Tool::PowerfulSeal if has_succeeded => ("pass".to_owned(), 0),
            Tool::PowerfulSeal => bail!("PowerfulSeal exited with an error, but reported no failed step"),
        })
    }
}
