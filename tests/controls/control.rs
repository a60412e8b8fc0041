//! The files of suites/controls: what is broken on purpose, and the experiment that must notice it.

use recoup_model::{
    action::{Process, StaticPod, Unit},
    cluster::topology::ProviderKind,
    plan::{Plan, from_suite::load},
    result::Verdict,
    suite::{API_VERSION, Metadata, Within, yaml},
    time::Span,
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
    /// Its name: `controls/NAME`, as in the file's path.
    pub metadata: Metadata,
    /// The defect, and the experiment that must notice it.
    pub spec: ControlSpec,
}

/// A defect, the experiment that runs with it, and the expected verdict.
///
/// Without the defect, the same experiment with the same budgets must pass, or have the verdict in
/// `expect.without`. A test runs both.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ControlSpec {
    /// What must be noticed, in a sentence.
    pub why: String,
    /// The experiment that must notice it, by its id: a built-in one, or one of suites/controls/experiments.
    pub experiment: String,
    /// The providers that run it. `kind` is for defects of the cluster, and for those that only real evidence or a real
    /// load shows.
    pub on: Vec<ProviderKind>,
    /// Belongs to the quick set on a real cluster.
    #[serde(default)]
    pub smoke: bool,
    /// What is broken.
    pub defect: Defect,
    /// Budgets in place of the experiment's own, by milestone: a duration, `predicted` or `none`.
    #[serde(default)]
    pub budgets: BTreeMap<String, Within>,
    /// Maximum observation, in place of the experiment's own `observe`.
    pub observe: Option<Span>,
    /// The expected result.
    pub expect: Expect,
}

/// The verdict that a control must get, for the right reason.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Expect {
    /// `fail` or `inconclusive`; `pass` only for the counter-check of another control.
    pub verdict: Verdict,
    /// The verdict on a real cluster, if it differs because recoup repairs the defect there.
    pub on_kind: Option<Verdict>,
    /// The verdict on the simulation where the defect is left out: `pass`, unless the defect is what excuses a failure.
    #[serde(default = "pass")]
    pub without: Verdict,
    /// A text that a reason of the verdict or a note of the result must contain.
    pub because: Option<String>,
    /// The same for a real cluster, if the text differs.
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
    /// Something about the cluster's nodes.
    Cluster(ClusterDefect),
    /// An action or an observation of recoup is falsified.
    Harness(HarnessDefect),
    /// The experiment is an unsafe variant, which has the defect in its own steps or settings.
    Unsafe,
}

/// A defect of the cluster's nodes. Its undo is in an undo log before it is put in place.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClusterDefect {
    /// When it begins.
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
    /// Before the harness first looks at the cluster, which then settles; to the end of the experiment.
    Start,
    /// Before the workload is put in place; to the end of the experiment.
    Workload,
    /// From just before the first fault is injected, until the experiment is over and the cluster's health is checked.
    Fault,
}

/// On which nodes a cluster's defect is.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Where {
    /// All control planes.
    ControlPlanes,
    /// The first control plane.
    ControlPlane,
    /// All workers.
    Workers,
    /// The first worker.
    Worker,
    /// The control planes that do not hold the named Lease.
    StandbysOf(String),
    /// The node that the first fault hits.
    Hit,
    /// The workers that the first fault does not hit.
    OtherWorkers,
}

/// What is wrong with a node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum NodeDefect {
    /// A static pod runs with other flags.
    Flags(Flags),
    /// A unit has other settings in its `[Service]` section.
    UnitSettings(UnitSettings),
    /// A static pod is held down.
    StaticPodDown(StaticPod),
    /// A unit is stopped.
    UnitDown(Unit),
    /// A component's process is frozen.
    Frozen(Process),
    /// Packets between a component and the API server are dropped.
    Disconnected(Process),
    /// Packets from and to the other control planes are dropped on these ports.
    Dropped(Vec<u16>),
    /// The workload's process on the node, once killed and back, freezes again and again.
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
    /// By flag without dashes, as in `leader-elect-lease-duration: 60s`.
    pub args: BTreeMap<String, String>,
}

/// The settings of `unitSettings`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UnitSettings {
    /// The unit.
    pub unit: Unit,
    /// As in `Restart: "no"`.
    pub settings: BTreeMap<String, String>,
}

/// The settings of `flapping`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Flapping {
    /// It serves for this long, first and each time …
    pub up: Span,
    /// … and is frozen for this long.
    pub down: Span,
    /// After this time, it is no longer frozen.
    pub lasts: Span,
}

/// A defect of the harness.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum HarnessDefect {
    /// Signals that break something go to this component's process instead.
    OtherProcess(Process),
    /// Packet filters and slow rules are made for this port instead.
    OtherPort(u16),
    /// Packet filters leave out their first peer.
    MissingPeer,
    /// From the first fault on, requests from the first node to the second one take longer.
    SlowPair,
    /// The workload's Service leads to all pods, whatever `routing` the experiment asks for.
    PlainService,
    /// The proxy of the stand-in for an ingress controller is restarted for each change, where the experiment asks for
    /// reloads.
    RestartedProxy,
    /// The proxy of the stand-in for an ingress controller sends slow requests again.
    RetryingProxy,
    /// Limits are set for this component's control group instead.
    OtherCgroup(Process),
    /// Certificates are reported as replaced, but stay as they are.
    CertificateKept,
    /// Every fault is secretly undone this long after its injection.
    EndsEarly(Span),
    /// Undos are reported as done, but are not carried out.
    UndoSwallowed,
    /// Only every n-th attempt of each stream is made; the others are lost.
    Throttled(u64),
    /// Only every n-th request of a load is sent, as if its generator could not keep its schedule.
    ThrottledLoad(u64),
    /// After the fault, the nodes that it hit are seen with another address.
    OtherAddress,
    /// One write that was acknowledged while the fault lasted is not found when all are read back through API servers.
    LostApiWrite,
    /// One write that was acknowledged while the fault lasted is not found when all are read back through members.
    LostEtcdWrite,
    /// One quorum read of each stream lacks the write that was acknowledged before it began.
    StaleRead,
    /// Every watcher misses one change.
    MissedChange,
    /// Every watcher receives one change twice.
    RepeatedChange,
    /// The instances of that component do not answer when they are asked for their metrics.
    SilentMetrics(StaticPod),
    /// Others use almost all of the nodes' machine, so that whatever comes late may be late because of them.
    BusyMachine,
    /// The instance that held the named Lease when the fault was injected writes once more after another has taken it.
    LateWrite(String),
}

/// A control with the experiment that it runs.
#[derive(Clone)]
pub struct Control {
    /// Its file's name.
    pub name: String,
    /// What its file says.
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
    ensure!(metadata.name == format!("controls/{name}"), "its name is {:?}", metadata.name);
    let plan = known.iter().find(|plan| plan.id == spec.experiment);
    let mut plan = plan.with_context(|| format!("there is no experiment {:?}", spec.experiment))?.clone();
    plan.observe = spec.observe.unwrap_or(plan.observe);
    for (name, budget) in &spec.budgets {
        let milestone = plan.milestones.iter_mut().find(|milestone| milestone.name == *name);
        let milestone = milestone.with_context(|| format!("{} has no milestone {name:?}", plan.id))?;
        milestone.within = Some(*budget).filter(|budget| *budget != Within::Unlimited);
    }
    let Expect { verdict, without, because, .. } = &spec.expect;
    ensure!(
        *verdict == Verdict::Pass || because.is_some(),
        "a verdict for another reason would count as well"
    );
    ensure!(
        *verdict == Verdict::Pass || without != verdict,
        "its verdict is expected without the defect as well"
    );
    let simulated =
        matches!(spec.defect, Defect::Harness(HarnessDefect::UndoSwallowed | HarnessDefect::BusyMachine));
    ensure!(
        !simulated || spec.on == [ProviderKind::Sim],
        "a real cluster would keep the fault, or is not busy: use `on: [sim]`"
    );
    Ok(Control { name, spec, plan })
}
