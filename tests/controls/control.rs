//! The file format of suites/controls: a deliberate defect, and the experiment that must detect it.

use recoup_model::{
    action::{Process, StaticPod, Unit},
    cluster::topology::ProviderKind,
    plan::{Plan, from_suite::load},
    result::Verdict,
    suite::{API_VERSION, Metadata, Within},
    time::Span,
    yaml,
};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use schemars::JsonSchema;
use serde::Deserialize;

/// A control's file: suites/controls/NAME.yaml.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ControlFile {
    /// `recoup/v1`.
    pub api_version: String,
    /// `Control`.
    pub kind: String,
    /// The control's name: `controls/NAME` for the file suites/controls/NAME.yaml.
    pub metadata: Metadata,
    /// The defect, and the experiment that must detect it.
    pub spec: ControlSpec,
}

/// A defect, the experiment that runs with it, and the expected verdict.
///
/// Without the defect, the same experiment with the same budgets must pass, or have the verdict in
/// `expect.without`. A test runs both.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ControlSpec {
    /// One sentence that describes what the experiment must detect.
    pub why: String,
    /// The id of the experiment to run: a built-in experiment, or one in suites/controls/experiments.
    pub experiment: String,
    /// The providers that run this control. Use `kind` for cluster defects, and for defects that show only
    /// with real evidence or real load.
    pub on: Vec<ProviderKind>,
    /// Whether the control runs on a real cluster without `--include-ignored`.
    #[serde(default)]
    pub smoke: bool,
    /// The defect to apply.
    pub defect: Defect,
    /// Overrides the experiment's budgets, by milestone name: a duration, `predicted` or `none`.
    #[serde(default)]
    pub budgets: BTreeMap<String, Within>,
    /// Overrides the experiment's maximum observation time.
    pub observe: Option<Span>,
    /// The expected result.
    pub expect: Expect,
}

/// The expected verdict of a control, and the expected reason.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Expect {
    /// `fail` or `inconclusive`; `pass` only for the counter-check of another control.
    pub verdict: Verdict,
    /// The verdict on a real cluster, if it differs because recoup repairs the defect there.
    pub on_kind: Option<Verdict>,
    /// The verdict on the simulation without the defect. It is `pass`, unless the defect turns a failure into
    /// an inconclusive result, as CPU contention does.
    #[serde(default = "pass")]
    pub without: Verdict,
    /// A text that a reason of the verdict, a likely cause or a note of the result must contain.
    pub because: Option<String>,
    /// Overrides `because` on a real cluster.
    pub because_on_kind: Option<String>,
}

fn pass() -> Verdict {
    Verdict::Pass
}

impl Expect {
    /// The expected verdict for this provider.
    #[must_use]
    pub fn with(&self, provider: ProviderKind) -> Verdict {
        match provider {
            ProviderKind::Kind | ProviderKind::Existing => self.on_kind.unwrap_or(self.verdict),
            ProviderKind::Sim => self.verdict,
        }
    }

    /// The text expected in the reasons or notes for this provider; `None` accepts any reason.
    #[must_use]
    pub fn reason(&self, provider: ProviderKind) -> Option<&str> {
        let on_kind = self.because_on_kind.as_ref().filter(|_| provider == ProviderKind::Kind);
        on_kind.or(self.because.as_ref()).map(String::as_str)
    }
}

/// What is broken: the cluster, or the harness.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Defect {
    /// A defect on the cluster's nodes.
    Cluster(ClusterDefect),
    /// An action or an observation of recoup is falsified.
    Harness(HarnessDefect),
    /// The experiment is an unsafe variant, which has the defect in its own steps or settings.
    Unsafe,
    /// A shell script that misconfigures a kind cluster, which is deleted afterwards. It can call the functions
    /// in tests/controls/script.sh.
    Script(String),
}

/// A defect on the cluster's nodes. Its undo is written to an undo log before the defect is applied.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClusterDefect {
    /// When the defect is applied.
    pub from: Onset,
    /// The nodes that have the defect.
    pub on: Where,
    /// The defect.
    pub what: NodeDefect,
}

/// When a cluster's defect begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Onset {
    /// From before recoup first inspects the cluster until the end of the experiment. The experiment starts
    /// when the cluster is healthy with the defect.
    Start,
    /// From before the echo pods are created until the end of the experiment.
    Workload,
    /// From just before the first fault is injected, until the experiment is over and the cluster's health is checked.
    Fault,
}

/// Selects the nodes that have a cluster defect.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Where {
    /// All control plane nodes.
    ControlPlanes,
    /// The first control plane node.
    ControlPlane,
    /// All workers.
    Workers,
    /// The first worker.
    Worker,
    /// The control plane nodes that do not hold the named Lease.
    StandbysOf(String),
    /// The node that the first fault targets.
    Hit,
    /// The workers that the first fault does not target.
    OtherWorkers,
}

/// What is wrong with a node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum NodeDefect {
    /// A static pod runs with other flags.
    Flags(Flags),
    /// A systemd unit has different settings in its `[Service]` section.
    UnitSettings(UnitSettings),
    /// A static pod is stopped and cannot restart.
    StaticPodDown(StaticPod),
    /// A systemd unit is stopped.
    UnitDown(Unit),
    /// A component's process is frozen.
    Frozen(Process),
    /// Packets between a component and the API server are dropped.
    Disconnected(Process),
    /// Packets from and to the other control plane nodes are dropped on these ports.
    Dropped(Vec<u16>),
    /// After the echo pod's process is killed and restarts, it freezes repeatedly.
    Flapping(Flapping),
    /// A value differs in the database file of the node's etcd member.
    Corrupted,
}

/// The settings of `flags`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Flags {
    /// The static pod.
    pub pod: StaticPod,
    /// Flag values by name, without leading dashes, for example `leader-elect-lease-duration: 60s`.
    pub args: BTreeMap<String, String>,
}

/// The settings of `unitSettings`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UnitSettings {
    /// The systemd unit.
    pub unit: Unit,
    /// Settings for the unit's `[Service]` section, for example `Restart: "no"`.
    pub settings: BTreeMap<String, String>,
}

/// The settings of `flapping`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Flapping {
    /// How long the process runs before each freeze.
    pub up: Span,
    /// How long each freeze lasts.
    pub down: Span,
    /// The total duration of the flapping.
    pub lasts: Span,
}

/// A defect of the harness.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum HarnessDefect {
    /// Signals that break something go to this component's process instead.
    OtherProcess(Process),
    /// Rules that drop or delay packets apply to this port instead.
    OtherPort(u16),
    /// Packet filters omit their first peer.
    MissingPeer,
    /// From the first fault on, requests from the first node to the second one take longer.
    SlowPair,
    /// The echo Service routes to all pods, regardless of the experiment's `routing`.
    PlainService,
    /// The mock ingress controller restarts its proxy for each change, although the experiment specifies
    /// reloads.
    RestartedProxy,
    /// The mock ingress controller's proxy retries slow requests.
    RetryingProxy,
    /// Limits are set for this component's control group instead.
    OtherCgroup(Process),
    /// Certificates are reported as replaced, but stay as they are.
    CertificateKept,
    /// Every fault is secretly undone this long after its injection.
    EndsEarly(Span),
    /// Undos are skipped, but reported as successful.
    UndoSwallowed,
    /// Only every n-th attempt of each stream is made; the others are lost.
    Throttled(u64),
    /// Only every n-th request of a load is sent, as if its generator could not keep its schedule.
    ThrottledLoad(u64),
    /// After the fault, the targeted nodes report a different IP address.
    OtherAddress,
    /// One write that was acknowledged during the fault is missing when recoup reads from the API servers.
    LostApiWrite,
    /// One write that was acknowledged during the fault is missing when recoup reads from the etcd members.
    LostEtcdWrite,
    /// One quorum read of each stream lacks the write that was acknowledged before it began.
    StaleRead,
    /// Every watcher misses one change.
    MissedChange,
    /// Every watcher receives one change twice.
    RepeatedChange,
    /// Every attempt to scrape this component's metrics fails.
    SilentMetrics(StaticPod),
    /// Other processes use most of the host's CPU time, so CPU contention can explain a late recovery.
    BusyMachine,
    /// The instance that held the named Lease when the fault was injected writes once more after another has taken it.
    LateWrite(String),
}

/// A control with the experiment that it runs.
#[derive(Clone)]
pub struct Control {
    /// The control's file name, without the extension.
    pub name: String,
    /// The `spec` of the control's file.
    pub spec: ControlSpec,
    /// The experiment with the control's budgets.
    pub plan: Plan,
}

/// All controls, by name. They may refer to `plans` and to the experiments in suites/controls/experiments.
///
/// # Errors
/// If a file cannot be read, is invalid, or names an unknown experiment or milestone.
pub fn controls(plans: &[Plan]) -> Result<Vec<Control>> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../suites/controls");
    let mut known = plans.to_vec();
    for file in files(&dir.join("experiments"))? {
        known.extend(load(&file.display().to_string(), &fs::read_to_string(&file)?)?);
    }
    let read = |file: &PathBuf| control(file, &known).with_context(|| file.display().to_string());
    files(&dir)?.iter().map(read).collect()
}

/// The YAML files of a folder, by name.
fn files(dir: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(dir).with_context(|| dir.display().to_string())?;
    let mut files = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "yaml"));
    files.sort();
    Ok(files)
}

fn control(file: &Path, known: &[Plan]) -> Result<Control> {
    let name = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let ControlFile { api_version, kind, metadata, spec } =
        yaml::parse(&file.display().to_string(), &fs::read_to_string(file)?)?;
    ensure!(api_version == API_VERSION && kind == "Control", "not a Control of {API_VERSION}");
    ensure!(
        metadata.name == format!("controls/{name}"),
        "metadata.name must be controls/{name}, not {:?}",
        metadata.name
    );
    let plan = known.iter().find(|plan| plan.id == spec.experiment).cloned();
    let plan = plan.or_else(|| known.iter().find_map(|plan| plan.turn_with_id(&spec.experiment)));
    let mut plan = plan.with_context(|| format!("there is no experiment {:?}", spec.experiment))?;
    plan.observe = spec.observe.unwrap_or(plan.observe);
    for (name, budget) in &spec.budgets {
        let milestone = plan.milestones.iter_mut().find(|milestone| milestone.name == *name);
        let milestone = milestone.with_context(|| format!("{} has no milestone {name:?}", plan.id))?;
        milestone.within = Some(*budget).filter(|budget| *budget != Within::Unlimited);
    }
    let Expect { verdict, without, because, .. } = &spec.expect;
    ensure!(
        *verdict == Verdict::Pass || because.is_some(),
        "set `expect.because`, or the control would accept its verdict for any reason"
    );
    ensure!(
        *verdict == Verdict::Pass || without != verdict,
        "`expect.verdict` must differ from `expect.without`, or the control proves nothing"
    );
    let simulated =
        matches!(spec.defect, Defect::Harness(HarnessDefect::UndoSwallowed | HarnessDefect::BusyMachine));
    ensure!(
        !simulated || spec.on == [ProviderKind::Sim],
        "`undoSwallowed` and `busyMachine` work only on the simulation: use `on: [sim]`"
    );
    Ok(Control { name, spec, plan })
}
