//! The soak test on a real cluster. It kills the recoup process from outside, as a user or the operating
//! system would.

use std::{
    fs::{self, File},
    ops::Range,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context as _, Result, bail, ensure};
use recoup_clusters::{Cluster, ClusterAccess, ClusterRequest, Provider, kind::KindProvider};
use recoup_engine::{EVENTS, reader::Records, undo_log};
use recoup_model::{
    action::{NodeAction, Unit},
    record::event::{Event, Phase},
    time::Span,
};
use tokio::runtime::Runtime;

use super::{
    Soak,
    choose::{Candidate, candidates, choose, length, supported},
    kill::{Heal, Kill, OVER, REAPER_LIMIT_MS},
    process::{is_reaper, kill_host_timers, kill_reaper, reaper_gone, reaper_of},
    snapshot::{Snapshot, differences, snapshot},
};

/// Initial estimate of the time from process start to baseline: cluster inspection, workload setup and health check.
const SETUP_S: f64 = 15.0;
/// A node's deadline expires 15 s after the end of the fault. The rest allows for a busy host.
const DEADLINE_GRACE: Duration = Duration::from_secs(15 + 15);
/// A killed static pod's restart may be delayed by up to five minutes.
const HEALTHY_LIMIT: Duration = Duration::from_secs(600);
/// Restart back-offs are reset if the cluster stays unhealthy for this long.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Time between node snapshots.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

struct SoakContext<'a> {
    soak: &'a Soak,
    recoup: PathBuf,
    runs: PathBuf,
    runtime: Runtime,
    provider: KindProvider,
    cluster: Arc<dyn Cluster>,
    nodes: Vec<String>,
    before: Snapshot,
}

/// Kills runs until the requested number is reached.
///
/// # Errors
/// If there is no healthy cluster with the given name, or the cluster does not recover.
pub fn soak(soak: &Soak, mut numbers: Range<u64>, on_kill: &mut dyn FnMut(Kill) -> Result<()>) -> Result<()> {
    let recoup = soak.recoup.clone().unwrap_or_else(|| PathBuf::from("target/debug/recoup"));
    let recoup = recoup.canonicalize().with_context(|| format!("{}: build it first", recoup.display()))?;
    let runs = tempfile::Builder::new().prefix("recoup-soak-").tempdir()?.keep().canonicalize()?;
    eprintln!("runs: {}", runs.display());
    let runtime = recoup_engine::runtime::real_time()?;
    let (provider, cluster) = runtime.block_on(connect(&soak.name))?;
    let profile = cluster.fingerprint().profile.clone();
    let nodes = cluster.fingerprint().nodes.iter().map(|node| node.name.clone()).collect();
    let mut place =
        SoakContext { soak, recoup, runs, runtime, provider, cluster, nodes, before: Snapshot::default() };
    place.healthy(Instant::now())?;
    place.before = place.snapshot();
    let candidates = supported(candidates(&profile, &soak.only)?, &*place.cluster);
    ensure!(!candidates.is_empty(), "no experiment on profile {profile} begins with {:?}", soak.only);
    let mut setup = SETUP_S;
    while let Some(number) = numbers.next() {
        let mut kill = place.kill_run(number, &candidates, &mut setup)?;
        // The run finished before the kill, so add another.
        numbers.end += u64::from(!kill.happened());
        let failures = kill.failures();
        eprintln!(
            "{number}: {} killed after {} in {}, {} pending undos{}; reaper {}, clean {}, {}",
            kill.experiment,
            Span::millis(kill.at_ms),
            kill.phase,
            kill.armed,
            match (kill.alone, kill.whole_tree) {
                (_, true) => ", all its processes killed and its directory removed",
                (true, _) => ", reaper killed too",
                _ => "",
            },
            ms(kill.reaper_ms),
            ms(kill.clean_ms),
            summarize_failures(&failures)
        );
        if !kill.leftovers.is_empty() {
            place.clean_up(&mut kill);
        }
        on_kill(kill)?;
    }
    // Keep files that are needed for debugging.
    if fs::read_dir(place.runs.join("runs")).is_ok_and(|mut left| left.next().is_none()) {
        fs::remove_dir_all(&place.runs).ok();
    }
    Ok(())
}

/// Summarizes the first few failures; the output file has all of them.
fn summarize_failures(failures: &[String]) -> String {
    match failures {
        [] => "ok".to_owned(),
        [first] => first.clone(),
        [first, rest @ ..] => format!("{first}; and {} more", rest.len()),
    }
}

fn ms(value: Option<u64>) -> String {
    value.map_or("–".into(), |ms| Span::millis(ms).to_string())
}

/// Connects to an existing cluster. A soak never creates or replaces one.
async fn connect(name: &str) -> Result<(KindProvider, Arc<dyn Cluster>)> {
    let provider = KindProvider::default();
    let listed = provider.list().await?;
    let one = listed
        .into_iter()
        .find(|one| one.name == name)
        .with_context(|| format!("there is no cluster {name}"))?;
    let profile = one.profile.with_context(|| format!("cluster {name} was not created by recoup"))?;
    let requested = ClusterRequest { adopt: true, ..ClusterRequest::new(&profile, Some(name.to_owned()))? };
    let (cluster, _) = provider.obtain(&requested, &|message| eprintln!("{message}")).await?;
    Ok((provider, cluster))
}

impl SoakContext<'_> {
    fn snapshot(&self) -> Snapshot {
        self.runtime.block_on(async {
            match self.provider.nodes(&self.soak.name).await {
                Ok(nodes) => snapshot(&*nodes, &self.nodes).await,
                Err(error) => self
                    .nodes
                    .iter()
                    .map(|node| (node.clone(), vec![format!("no snapshot: {error}")]))
                    .collect(),
            }
        })
    }

    fn kill_run(&self, number: u64, candidates: &[Candidate], setup: &mut f64) -> Result<Kill> {
        let choice = choose(self.soak.seed, number, candidates.len());
        let candidate = &candidates[choice.index];
        let at = Duration::from_secs_f64(choice.share * (*setup + length(&candidate.plan)));
        let (whole_tree, alone) = self.soak.kill_scope(number, candidate);
        let (mut child, began) = self.start(number, choice.seed, candidate)?;
        let over = wait(&mut child, began + at)?;
        let run = self.run_of(number);
        let reaper = run.as_deref().and_then(reaper_of);
        let mut kill = Kill {
            kill: number,
            seed: choice.seed,
            experiment: candidate.plan.id.clone(),
            alone,
            whole_tree,
            ..Kill::default()
        };
        if let (true, false, Some(pid), Some(run)) = (alone || whole_tree, over, reaper, &run)
            && is_reaper(pid, run)
        {
            kill_reaper(pid, run)?;
        }
        // Send SIGKILL only to the main process.
        child.kill().or_else(|error| if over { Ok(()) } else { Err(error) })?;
        let killed = Instant::now();
        let killed_at = SystemTime::now();
        child.wait()?;
        kill.at_ms = millis(killed.duration_since(began));
        if let Some(run) = &run {
            let armed = undo_log::peek(run)?;
            kill.armed = armed.len();
            kill.faults =
                armed.iter().map(|entry| format!("{} on {}", entry.undo.name(), entry.node)).collect();
            let read = read(run, killed_at);
            kill.phase = read.phase;
            kill.lost_ms = read.lost_ms;
            if let Some(baseline) = read.baseline {
                // Average with the previous estimate to dampen one slow start.
                *setup = f64::midpoint(*setup, baseline);
            }
        } else {
            kill.phase = "start".into();
        }
        if over {
            kill.phase = OVER.into();
        }
        if whole_tree && !over {
            if let Some(run) = &run {
                kill_host_timers(run)?;
            }
            fs::remove_dir_all(self.runs_dir(number)).ok();
            kill.heal = self.heal(number)?;
        }
        self.watch(&mut kill, candidate, run.as_deref(), reaper, killed);
        if let Some(run) = run.as_ref().filter(|_| !whole_tree || over) {
            kill.left = undo_log::peek(run)?.len();
            if kill.alone {
                kill.heal = self.heal(number)?;
            }
            kill.incomplete = if over { None } else { self.incomplete(run) };
        }
        self.healthy(killed)?;
        kill.healthy_ms = Some(millis(killed.elapsed()));
        // Objects created by a request load cannot be listed while etcd is unavailable.
        kill.found_later(differences(&self.before, &self.snapshot()));
        if kill.failures().is_empty() {
            fs::remove_dir_all(self.runs_dir(number)).ok();
            fs::remove_file(self.runs.join(format!("{number}.log"))).ok();
        }
        Ok(kill)
    }

    fn start(&self, number: u64, seed: u64, candidate: &Candidate) -> Result<(Child, Instant)> {
        let suite = self.runs.join("suite.yaml");
        fs::write(&suite, &candidate.text)?;
        let log = File::create(self.runs.join(format!("{number}.log")))?;
        let mut command = Command::new(&self.recoup);
        // Adopt the cluster, so that an unhealthy one causes a failure instead of being replaced.
        command.arg("run").arg(&suite).args(["--cluster", "kind", "--adopt", &self.soak.name]);
        command.arg("--seed").arg(seed.to_string()).arg("--runs").arg(self.runs_dir(number));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        Ok((command.spawn()?, Instant::now()))
    }

    /// The runs directory for one kill. Each kill has its own, so that a run that died before creating its directory is
    /// not confused with the previous run.
    fn runs_dir(&self, number: u64) -> PathBuf {
        self.runs.join("runs").join(number.to_string())
    }

    /// The canonical path of the run directory, which appears in the reaper's arguments.
    fn run_of(&self, number: u64) -> Option<PathBuf> {
        let entries = fs::read_dir(self.runs_dir(number)).ok()?;
        entries.flatten().map(|entry| entry.path()).find(|path| path.is_dir())?.canonicalize().ok()
    }

    /// Waits for the cleanup and records how long it took.
    fn watch(
        &self,
        kill: &mut Kill,
        candidate: &Candidate,
        run: Option<&Path>,
        reaper: Option<u32>,
        killed: Instant,
    ) {
        if let (false, Some(run), Some(pid)) = (kill.alone || kill.whole_tree, run, reaper) {
            // Wait four times the limit, so that an overrun is still measured.
            let gone = reaper_gone(pid, run, Duration::from_millis(4 * REAPER_LIMIT_MS));
            kill.reaper_ms = Some(if gone { millis(killed.elapsed()) } else { 4 * REAPER_LIMIT_MS });
        }
        let limit = if kill.alone && kill.armed > 0 {
            candidate.pending_for() + DEADLINE_GRACE
        } else {
            Duration::from_millis(REAPER_LIMIT_MS)
        };
        loop {
            kill.leftovers = differences(&self.before, &self.snapshot());
            if kill.leftovers.is_empty() {
                kill.clean_ms = Some(millis(killed.elapsed()));
                return;
            }
            if killed.elapsed() >= limit {
                return;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// The result of `recoup heal` for the killed run; `None` if its undo log was empty.
    fn heal(&self, number: u64) -> Result<Option<Heal>> {
        let mut command = Command::new(&self.recoup);
        let said = command.arg("heal").arg("--runs").arg(self.runs_dir(number)).output()?;
        let said = String::from_utf8_lossy(&said.stdout).into_owned();
        let count = |what: &str| said.lines().filter(|line| line.contains(what)).count();
        let heal = Heal {
            undone: count(": undone"),
            nothing: count(": nothing was left"),
            failed: count("NOT UNDONE"),
        };
        Ok((heal != Heal::default()).then_some(heal))
    }

    /// Whether `recoup judge` recognizes the run as incomplete; `None` if the record has no complete line.
    fn incomplete(&self, run: &Path) -> Option<bool> {
        let judged = Command::new(&self.recoup).arg("judge").arg(run).output().ok()?;
        let said = String::from_utf8_lossy(&judged.stderr);
        if said.contains("no complete line") || !run.join(EVENTS).exists() {
            return None;
        }
        Some(judged.status.code() == Some(3) && said.contains("did not end properly"))
    }

    /// Waits until the cluster is healthy.
    fn healthy(&self, since: Instant) -> Result<()> {
        self.runtime.block_on(async {
            let mut helped = false;
            loop {
                let problems = self.cluster.health().await;
                if problems.is_empty() {
                    return Ok(());
                }
                if since.elapsed() > HEALTHY_LIMIT {
                    bail!("{} did not become healthy again: {}", self.soak.name, problems.join("; "));
                }
                if since.elapsed() > TIMEOUT && !helped {
                    helped = true;
                    // This may fail while the cluster is unreachable.
                    for (node, _) in self.cluster.in_backoff().await.unwrap_or_default() {
                        self.cluster.act(&node, &NodeAction::UnitRestart { unit: Unit::Kubelet }).await.ok();
                    }
                }
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        })
    }

    /// Removes leftovers, so that they are not attributed to the next kill.
    fn clean_up(&self, kill: &mut Kill) {
        match self.heal(kill.kill) {
            Ok(healed) if kill.heal.is_none() => kill.heal = healed,
            Ok(_) => {}
            Err(error) => eprintln!("healing: {error:#}"),
        }
        let left = differences(&self.before, &self.snapshot());
        if !left.is_empty() {
            eprintln!("NOT CLEANED UP by healing either: {}", summarize_failures(&left));
        }
    }
}

/// Waits until `until`; true if the process exited earlier.
fn wait(child: &mut Child, until: Instant) -> Result<bool> {
    ensure!(until > Instant::now() - Duration::from_secs(3600), "the clock is wrong");
    loop {
        if child.try_wait()?.is_some() {
            return Ok(true);
        }
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(false);
        }
        std::thread::sleep(left.min(Duration::from_millis(50)));
    }
}

struct RunProgress {
    phase: String,
    /// Seconds from the run's start to its first baseline.
    baseline: Option<f64>,
    lost_ms: Option<u64>,
}

/// Reads a killed run's progress from its record.
fn read(run: &Path, killed: SystemTime) -> RunProgress {
    let mut read = RunProgress { phase: "cluster".into(), baseline: None, lost_ms: None };
    let Ok(records) = Records::open(run) else { return read };
    let mut last = None;
    for record in records.map_while(Result::ok) {
        let at = Duration::from_secs_f64(record.at.seconds());
        last = Some(at);
        if let Event::PhaseStarted { phase } = &record.event {
            if *phase == Phase::Baseline && read.baseline.is_none() {
                read.baseline = Some(at.as_secs_f64());
            }
            read.phase = format!("{phase:?}").to_lowercase();
        }
    }
    // The record's clock starts when its file is created.
    let made = fs::metadata(run.join(EVENTS)).and_then(|meta| meta.created()).ok();
    let lived = made.and_then(|made| killed.duration_since(made).ok());
    let probing = ["baseline", "fault", "recovery"].contains(&read.phase.as_str());
    if let (true, Some(lived), Some(last)) = (probing, lived, last) {
        read.lost_ms = Some(millis(lived.saturating_sub(last)));
    }
    read
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
