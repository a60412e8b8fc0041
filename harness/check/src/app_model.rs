//! What a check knows about an application: first from its files, and then from runs without faults.

use std::{collections::BTreeSet, ops::Range, sync::Arc, time::Duration};

use recoup_model::{
    cluster::{digest::Collection, objects::ObjectRef},
    faults::{ExerciseAction, Step},
    humanize::count,
    plan::{FirstPass, Plan},
    probes::{ProbeSpecs, RateSpec},
    streams::{StreamSpec, Streams},
    suite::{ApplicationFile, Assertion, Gap, Nothing, SetupStep, Unchanged},
    time::Span,
};

use crate::{
    advice::advice,
    learn::{Behaviour, Content, Race, RequestType, Sample, Variation, Writes, samples},
    manifests::{Manifest, Workload, is_resource, without_group},
    services::{Candidates, candidates},
};

/// The longest outage allowed under a fault that does not touch the application's pods. Users notice a longer
/// one.
const OUTAGE: Span = Span::seconds(1);
/// The time allowed for a container to serve again after it exits: the kubelet's backoff of 10 s, plus
/// startup.
pub(crate) const RESTART: Span = Span::seconds(20);
/// The probes only need to show that the cluster is healthy. At their default rates, several jobs would
/// overload a small host.
const PROBE_PERIOD: Span = Span::seconds(1);
/// The baseline of a confirmation run: enough for 30 attempts of the `workload` probe, which keeps its
/// default rate, and 16 of a derived stream.
pub(crate) const BASELINE: Span = Span::seconds(4);
/// The baseline of a first pass, which has no probes.
const FIRST_PASS_BASELINE: Span = Span::seconds(2);
/// The minimum number of attempts of a stream before the fault.
pub(crate) const BASELINE_ATTEMPTS: u32 = 5;
/// The time within which an event-driven controller reacts.
const REACTION: Duration = Duration::from_secs(2);
pub(crate) const NO_PANIC: Assertion = Assertion::NoPanic(Nothing {});

/// Whose cluster a check runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// recoup created the cluster.
    Own,
    /// The user's cluster, whose objects may represent real data. No derived exercise may modify them.
    Foreign,
}

/// The named application has no pods into which faults could be injected.
#[derive(Debug, thiserror::Error)]
#[error("the manifests of {0} have no Deployment, StatefulSet or DaemonSet")]
pub struct NoPods(String);

/// The model of an application: what its manifests declare, and what it did in runs without faults.
#[derive(Clone, Debug)]
pub struct AppModel {
    /// The Application file. It is shared because CRDs can be large, and each job and variation clones the
    /// model.
    pub(crate) file: Arc<ApplicationFile>,
    pub(crate) ownership: Ownership,
    profile: &'static str,
    pub(crate) workloads: Vec<(Workload, Behaviour)>,
    /// The candidate streams that have not been tested yet. Empty if the Application file declares streams.
    pub(crate) candidates: Vec<Candidates>,
    pub(crate) streams: Streams,
    /// How long a restart may interrupt the streams.
    pub(crate) restart: Span,
    /// The objects from which an exercise may be derived.
    pub(crate) samples: Vec<Sample>,
    pub(crate) exercise: Vec<ExerciseAction>,
    /// For each action: the exact content that every run without faults has produced.
    pub(crate) content: Vec<Content>,
    /// The duplicate objects that the exercise produced without faults.
    pub(crate) races: Vec<Race>,
    /// The owners of such duplicates, in any exercise.
    pub(crate) racing: Vec<ObjectRef>,
    /// The variation that `exercise` belongs to, or `None` for the main exercise.
    pub(crate) variation: Option<Variation>,
    /// The application's writes in each run of the exercise without faults.
    pub(crate) usual_writes: Vec<Writes>,
    /// Whether the application changes no object during the exercise, which then shows only that its webhooks
    /// respond.
    pub(crate) only_admits: bool,
    /// Whether trials look for panics. This requires readable logs with no panic while the application is
    /// idle.
    pub(crate) checks_panics: bool,
    /// The assertions that trials omit because they also failed without a fault.
    pub(crate) disabled_assertions: Vec<Assertion>,
    /// A derived exercise that the user must review before it runs, because the cluster is not recoup's.
    pub(crate) proposal: Vec<ExerciseAction>,
    /// The longest time that the application needs for an action without faults.
    pub(crate) reaction: Duration,
    /// The longest pause during a reconciliation whose progress is not reported in a status.
    pub(crate) pause: Duration,
    /// The time that an application with such pauses needs to reconcile its samples after an installation.
    pub(crate) startup: Duration,
    /// Caveats about watched custom resources that the exercise does not cover.
    pub(crate) untested: Vec<String>,
    /// The collections to which the application writes during the exercise.
    pub(crate) written: BTreeSet<Collection>,
    /// The objects that the application does not modify without faults.
    pub(crate) untouched: Option<Unchanged>,
    /// Why recoup cannot observe the application's requests on this cluster.
    pub(crate) unseen: Option<String>,
    pub(crate) inconclusive_reasons: Vec<String>,
    pub(crate) advice: Vec<String>,
}

impl AppModel {
    /// Builds the initial model from an Application file whose manifests have been loaded.
    ///
    /// # Errors
    /// If the application has neither pods nor a local process.
    pub fn of(file: ApplicationFile, ownership: Ownership) -> Result<AppModel, NoPods> {
        let spec = &file.spec;
        let manifests = Manifest::all(&spec.setup);
        let declared = Workload::all(&manifests);
        let mut workloads: Vec<Workload> =
            (1..).zip(&spec.pods).map(|(number, pods)| Workload::selected(number, pods)).collect();
        if spec.setup.iter().any(|step| step.process().is_some()) {
            workloads.insert(0, Workload::local(&file.metadata.name));
        }
        if workloads.is_empty() {
            workloads.clone_from(&declared);
        }
        if workloads.is_empty() {
            return Err(NoPods(file.metadata.name));
        }
        Ok(AppModel {
            ownership,
            profile: if declared.iter().any(Workload::needs_two_workers) { "ha" } else { "single" },
            workloads: workloads.into_iter().map(|workload| (workload, Behaviour::default())).collect(),
            candidates: if spec.streams.is_empty() { candidates(&manifests, &declared) } else { Vec::new() },
            streams: spec.streams.clone(),
            restart: RESTART,
            samples: samples(&manifests),
            exercise: spec.exercise.clone().unwrap_or_default(),
            variation: None,
            content: Vec::new(),
            races: Vec::new(),
            racing: Vec::new(),
            pause: Duration::ZERO,
            startup: Duration::ZERO,
            untested: Vec::new(),
            usual_writes: Vec::new(),
            only_admits: false,
            checks_panics: false,
            disabled_assertions: Vec::new(),
            proposal: Vec::new(),
            reaction: Duration::ZERO,
            written: BTreeSet::new(),
            untouched: None,
            unseen: None,
            inconclusive_reasons: Vec::new(),
            advice: advice(&manifests, &declared),
            file: Arc::new(file),
        })
    }

    /// The smallest built-in cluster profile that the application fits on.
    pub fn profile(&self) -> &'static str {
        self.profile
    }

    pub(crate) fn name(&self) -> &str {
        &self.file.metadata.name
    }

    pub(crate) fn behaviours(&self) -> impl Iterator<Item = &Behaviour> {
        self.workloads.iter().map(|(_, behaviour)| behaviour)
    }

    pub(crate) fn simulates_operands(&self) -> bool {
        self.file.spec.setup.iter().any(|step| matches!(step, SetupStep::SimulateOperands(_)))
    }

    /// Records a reason that makes the check inconclusive, unless it has a finding.
    pub(crate) fn mark_inconclusive(&mut self, why: String) {
        if !self.inconclusive_reasons.contains(&why) {
            self.inconclusive_reasons.push(why);
        }
    }

    /// True if the exercise acts on objects of that resource.
    pub(crate) fn exercises(&self, resource: &str) -> bool {
        self.exercise
            .iter()
            .filter_map(ExerciseAction::object)
            .any(|object| is_resource(&object.kind, resource))
    }

    /// Whether the application writes objects of `resource` during the exercise.
    pub(crate) fn writes(&self, resource: &str) -> bool {
        self.written.iter().any(|collection| is_resource(&collection.kind, resource))
    }

    /// The collections in which the action with this index leads to new objects whose names differ from run to run.
    pub(crate) fn generated_in(&self, action: usize) -> impl Iterator<Item = &Collection> {
        let is_creation = move |of: &Collection| {
            self.behaviours().flat_map(|seen| &seen.exercised).any(|request| {
                request.action == action
                    && request.kind.verb == "create"
                    && is_resource(&of.kind, &request.kind.resource)
            })
        };
        self.content
            .get(action)
            .into_iter()
            .flat_map(|content| &content.generated)
            .filter(move |of| is_creation(of))
    }

    /// Whether a regular request belongs to the periodic reconciliation of a sample, whose code the exercise runs too.
    pub(crate) fn is_resync(&self, seen: &Behaviour, kind: &RequestType) -> bool {
        let is_about_sample = |kind: &RequestType| {
            self.samples.iter().any(|sample| {
                sample.is_custom
                    && self.exercises(sample.resource())
                    && seen.watches.contains_key(sample.resource())
                    && format!("-{}-", kind.name).contains(&format!("-{}-", sample.object.name))
            })
        };
        let is_unnamed_part =
            kind.name.is_empty() && seen.regular_work().any(|(other, _)| is_about_sample(other));
        !seen.is_of_election(kind) && (is_about_sample(kind) || is_unnamed_part)
    }

    /// The indices of the actions during which faults are injected.
    pub(crate) fn own_actions(&self) -> Range<usize> {
        self.variation.as_ref().map_or(0..self.exercise.len(), |variation| variation.own.clone())
    }

    /// The names of the streams that represent user traffic, which must succeed even if the API server is
    /// down.
    pub(crate) fn served(&self) -> impl Iterator<Item = &String> {
        let is_request = |stream: &StreamSpec| {
            stream.http.is_some()
                || stream.tcp.is_some()
                || stream.grpc.is_some()
                || stream.exec.is_some()
                || stream.dns.is_some()
        };
        self.streams.iter().filter(move |(_, stream)| is_request(stream)).map(|(name, _)| name)
    }

    /// Returns the assertions for faults that do not touch the pods: those of the Application file, and a
    /// `gap` for each served stream without an assertion. The generated Application file contains exactly
    /// these.
    pub(crate) fn stream_assertions(&self) -> Vec<Assertion> {
        let mut assertions = self.file.spec.assertions.clone();
        for stream in self.served() {
            if !assertions.iter().any(|assertion| is_about(assertion, stream)) {
                assertions.push(Assertion::Gap(Gap {
                    restart: Some(self.restart),
                    ..Gap::at_most(stream, OUTAGE)
                }));
            }
        }
        assertions
    }

    /// Builds a full experiment without assertions. All plans list the same clients, so that the proxy stays
    /// in place between them.
    pub(crate) fn plan(&self, id: String, steps: Vec<Step>, declared: Streams) -> Plan {
        let clients = self.workloads.iter().map(|(workload, _)| workload.client());
        let slow = RateSpec { period: Some(PROBE_PERIOD), ..RateSpec::default() };
        Plan {
            id,
            probes: ProbeSpecs {
                api: slow,
                etcd: slow,
                leases: slow,
                nodes: slow,
                health: slow,
                ..ProbeSpecs::default()
            },
            hypothesis: format!("Without faults, {} works.", self.name()),
            trial: 1,
            profile: self.profile.to_owned(),
            clients: if self.unseen.is_none() { clients.collect() } else { Vec::new() },
            baseline: baseline(&declared, BASELINE).max(BASELINE).max(Span(self.startup)),
            stable: Span::seconds(3),
            observe: Span::seconds(60),
            declared,
            steps,
            expects: Some(Vec::new()),
            ..Plan::default()
        }
    }

    /// Turns `plan` into a first pass, which neither probes nor judges the cluster.
    pub(crate) fn first_pass(&self, mut plan: Plan, shortcuts: bool) -> Plan {
        let is_poller = |behaviour: &&Behaviour| behaviour.watches.is_empty();
        let polls = self.behaviours().filter(is_poller).flat_map(Behaviour::regular_work);
        let longest_pause = polls.map(|(_, cadence)| cadence.pause).max().unwrap_or_default();
        let may_replace_pods = self.ownership == Ownership::Own
            && !self.workloads.iter().any(|(workload, _)| workload.keeps_state_in_pods());
        plan.first_pass = Some(FirstPass {
            shortcuts: shortcuts && may_replace_pods,
            quiet: Span(REACTION + longest_pause.max(self.pause)),
            lingers: false,
            awaits_requeue: false,
        });
        plan.baseline = baseline(&plan.declared, FIRST_PASS_BASELINE);
        plan
    }

    /// Returns a sentence for each limit on what the verdict proves.
    pub(crate) fn caveats(&self) -> Vec<String> {
        let mut all = Vec::new();
        for step in &self.file.spec.setup {
            match step {
                SetupStep::Process(_) => all.push(
                    "the application ran as a local process, so its RBAC \
                    permissions, its webhooks and pod faults were not tested",
                ),
                SetupStep::SimulateOperands(_) => all.push(
                    "the pods that the operator manages were \
                    SIMULATED: they became ready without running",
                ),
                _ => {}
            }
        }
        if self.only_admits {
            all.push(
                "the application changed no object in response to its samples, so only its webhooks \
                and watches were tested, not reconciliation",
            );
        }
        all.into_iter().map(str::to_owned).chain(self.untested.clone()).collect()
    }

    /// Returns the caveats that are known only after learning: what the trials cannot test.
    pub(crate) fn coverage_gaps(&self) -> Vec<String> {
        let mut all: Vec<String> = Vec::new();
        if let Some(why) = &self.unseen {
            all.push(format!(
                "request faults are skipped, because recoup cannot observe the application's \
                 requests: {why}"
            ));
        } else if !self.checks_panics {
            all.push(
                "panics are not checked, because the application's logs are unreadable or show a panic \
                 without any fault"
                    .to_owned(),
            );
        }
        if self.exercise.is_empty() {
            all.push("reconciliation is not tested, because there is no exercise".to_owned());
        }
        all
    }

    /// Describes the learned behaviour and what the trials will measure.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let observed = self.workloads.iter().filter(|_| self.unseen.is_none());
        let mut all: Vec<String> = observed.map(|(workload, seen)| describe(&workload.name, seen)).collect();
        all.extend(self.coverage_gaps());
        let served: Vec<&str> = self.served().map(String::as_str).collect();
        all.push(match &served[..] {
            [] => "user-facing outages are not measured, because no stream sends requests to the application"
                .to_owned(),
            names => format!("outages are measured by {}", names.join(", ")),
        });
        let objects: BTreeSet<String> =
            self.exercise.iter().filter_map(ExerciseAction::object).map(String::from).collect();
        if !objects.is_empty() {
            all.push(format!("reconciliation is tested with {}", Vec::from_iter(objects).join(" and ")));
        }
        all
    }
}

/// True if the assertion reads the declared stream of that name.
pub(crate) fn is_about(assertion: &Assertion, stream: &str) -> bool {
    assertion.patterns().iter().any(|pattern| pattern.0.split('/').next() == Some(stream))
}

/// Returns the baseline that `streams` need, which is at least `least`. Returns zero if there are no streams.
fn baseline(streams: &Streams, least: Span) -> Span {
    let needed = streams.values().map(|stream| Span(stream.rate().period.0 * BASELINE_ATTEMPTS).max(least));
    needed.max().unwrap_or_default()
}

fn describe(workload: &str, seen: &Behaviour) -> String {
    let kinds: BTreeSet<_> =
        seen.exercised.iter().map(|request| &request.kind).chain(seen.regular.keys()).collect();
    let mut parts = Vec::new();
    if !seen.watches.is_empty() {
        parts.push(format!("watches {}", count(seen.watches.len(), "resource")));
    }
    if !kinds.is_empty() {
        parts.push(format!("sends {} of requests", count(kinds.len(), "type")));
    }
    if let Some(election) = &seen.election {
        parts.push(format!(
            "holds {} with a lease duration of {}",
            election.lock.title(),
            Span(election.duration)
        ));
    }
    if parts.is_empty() {
        return format!("{workload} has no watches and sends no periodic requests to the API server");
    }
    format!("{workload} {}", parts.join(" and "))
}

/// Shortens the object references in `text` to kubectl's form, for example `deployments/web`. The API group
/// is always removed, and the namespace if all objects share it.
pub(crate) fn with_short_names(text: &str, known: &AppModel) -> String {
    let mut collections = known.written.clone();
    collections.extend(
        known.exercise.iter().filter_map(ExerciseAction::object).map(|object| Collection::of(&object)),
    );
    let namespaces: BTreeSet<&String> =
        collections.iter().flat_map(|collection| &collection.namespace).collect();
    let mut text = text.to_owned();
    for collection in &collections {
        let long = if namespaces.len() == 1 { collection.to_string() } else { collection.kind.clone() };
        text = text.replace(&long, without_group(&collection.kind));
    }
    text
}
