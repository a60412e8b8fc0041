//! What a check knows about an application: first from its files, and then from runs without faults.

use std::{collections::BTreeSet, ops::Range, sync::Arc, time::Duration};

use recoup_model::{
    cluster::{digest::Collection, objects::ObjectRef},
    faults::{ExerciseAction, Step},
    figure::count,
    plan::{Plan, Screening},
    probes::{ProbeSpecs, RateSpec},
    streams::{StreamSpec, Streams},
    suite::{ApplicationFile, Assertion, Gap, Nothing, SetupStep, Unchanged},
    time::Span,
};

use crate::{
    advice::advice,
    learn::{Behaviour, Content, Race, RequestKind, Sample, Variation, Writes, samples},
    manifests::{Manifest, Workload, is_resource, without_group},
    services::{Candidates, candidates},
};

/// Users notice a longer outage. A fault that leaves the pods alone need not cause any.
const OUTAGE: Span = Span::seconds(1);
/// A container that has exited serves again within this time: a back-off of 10 s, and its start.
pub(crate) const RESTART: Span = Span::seconds(20);
/// The probes only show that the cluster is sound. At their usual rates, those of several jobs overload a small machine.
const PROBE_PERIOD: Span = Span::seconds(1);
/// Thirty attempts of the workload's probe, which keeps its rate, and sixteen of a derived stream.
pub(crate) const BASELINE: Span = Span::seconds(4);
/// The same for a screening, which has no probes.
const SCREENING_BASELINE: Span = Span::seconds(2);
/// A stream needs so many attempts before the fault.
pub(crate) const BASELINE_ATTEMPTS: u32 = 5;
/// A controller that waits for events has reacted within this time.
const REACTION: Duration = Duration::from_secs(2);
pub(crate) const NO_PANIC: Assertion = Assertion::NoPanic(Nothing {});

/// Whose cluster a check runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// recoup has created it.
    Own,
    /// Somebody else's, whose objects may stand for real data. Nothing that recoup derives by itself may touch them.
    Foreign,
}

/// The application with this name has nothing that a fault could harm.
#[derive(Debug, thiserror::Error)]
#[error("the manifests of {0} have no Deployment, StatefulSet or DaemonSet")]
pub struct NoPods(String);

/// An application, as far as a check knows it.
#[derive(Clone, Debug)]
pub struct Knowledge {
    /// Shared, because its CRDs can be large, and each job and each variation has a copy of the rest.
    pub(crate) file: Arc<ApplicationFile>,
    pub(crate) ownership: Ownership,
    profile: &'static str,
    pub(crate) workloads: Vec<(Workload, Behaviour)>,
    /// The streams that are yet to be tried; none if the file has its own.
    pub(crate) candidates: Vec<Candidates>,
    pub(crate) streams: Streams,
    /// For how long a restart may interrupt them.
    pub(crate) restart: Span,
    /// The objects from which an exercise may be derived.
    pub(crate) samples: Vec<Sample>,
    pub(crate) exercise: Vec<ExerciseAction>,
    /// For each action: the exact content that every run without faults has produced.
    pub(crate) content: Vec<Content>,
    /// The duplicates that the exercise has shown without faults.
    pub(crate) races: Vec<Race>,
    /// The owners of such duplicates, in any exercise.
    pub(crate) racing: Vec<ObjectRef>,
    /// What that exercise is, unless it is the main one.
    pub(crate) variation: Option<Variation>,
    /// Of each run of the exercise without faults.
    pub(crate) usual_writes: Vec<Writes>,
    /// It changes no object during the exercise, which shows only that its webhooks answer.
    pub(crate) only_admits: bool,
    /// Its logs can be read, and have no panic at rest.
    pub(crate) seeks_panics: bool,
    /// The assertions of trials that have failed without a fault.
    pub(crate) given_up: Vec<Assertion>,
    /// The exercise that was derived, and that only the user may run.
    pub(crate) proposal: Vec<ExerciseAction>,
    /// The longest time that the application needs for an action without faults.
    pub(crate) reaction: Duration,
    /// The longest pause in the middle of its work that no status announces.
    pub(crate) pause: Duration,
    /// For an application with such pauses: the time that it needs for its samples after an installation.
    pub(crate) startup: Duration,
    /// The custom resources that it watches and that no action is about, each with the reason.
    pub(crate) untested: Vec<String>,
    /// What it changes during the exercise.
    pub(crate) written: BTreeSet<Collection>,
    /// The objects that it leaves alone without faults.
    pub(crate) untouched: Option<Unchanged>,
    /// Why recoup cannot see its requests on this cluster.
    pub(crate) unseen: Option<String>,
    pub(crate) doubts: Vec<String>,
    pub(crate) advice: Vec<String>,
}

impl Knowledge {
    /// What follows from an application whose manifests have been read.
    ///
    /// # Errors
    /// If it has no pods.
    pub fn of(file: ApplicationFile, ownership: Ownership) -> Result<Knowledge, NoPods> {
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
        Ok(Knowledge {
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
            seeks_panics: false,
            given_up: Vec::new(),
            proposal: Vec::new(),
            reaction: Duration::ZERO,
            written: BTreeSet::new(),
            untouched: None,
            unseen: None,
            doubts: Vec::new(),
            advice: advice(&manifests, &declared),
            file: Arc::new(file),
        })
    }

    /// The smallest built-in profile that it fits on.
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

    /// Keeps the check from passing.
    pub(crate) fn doubt(&mut self, why: String) {
        if !self.doubts.contains(&why) {
            self.doubts.push(why);
        }
    }

    /// True if the exercise acts on objects of that resource.
    pub(crate) fn exercises(&self, resource: &str) -> bool {
        self.exercise
            .iter()
            .filter_map(ExerciseAction::object)
            .any(|object| is_resource(&object.kind, resource))
    }

    /// True if it writes objects of that resource during the exercise.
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
    pub(crate) fn is_resync(&self, seen: &Behaviour, kind: &RequestKind) -> bool {
        let is_about_sample = |kind: &RequestKind| {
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

    /// The indices of the actions that get faults.
    pub(crate) fn own_actions(&self) -> Range<usize> {
        self.variation.as_ref().map_or(0..self.exercise.len(), |variation| variation.own.clone())
    }

    /// The streams whose failure is an outage for its users, whatever the state of the API.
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

    /// What must hold for its streams if a fault leaves its pods alone: the file's assertions, and a `gap` for each served
    /// stream that has none. The Application file gets exactly these.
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

    /// An ordinary experiment without assertions. All have the same clients, so that the proxy stays in place.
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

    /// The same experiment without all that is about the cluster.
    pub(crate) fn screening(&self, mut plan: Plan, shortcuts: bool) -> Plan {
        let is_poller = |behaviour: &&Behaviour| behaviour.watches.is_empty();
        let polls = self.behaviours().filter(is_poller).flat_map(Behaviour::regular_work);
        let longest_pause = polls.map(|(_, rhythm)| rhythm.pause).max().unwrap_or_default();
        let may_replace_pods = self.ownership == Ownership::Own
            && !self.workloads.iter().any(|(workload, _)| workload.keeps_state_in_pods());
        plan.screening = Some(Screening {
            shortcuts: shortcuts && may_replace_pods,
            quiet: Span(REACTION + longest_pause.max(self.pause)),
            lingers: false,
            awaits_requeue: false,
        });
        plan.baseline = baseline(&plan.declared, SCREENING_BASELINE);
        plan
    }

    /// In which ways its result says less than that of an ordinary check, in sentences.
    pub(crate) fn caveats(&self) -> Vec<String> {
        let mut all = Vec::new();
        for step in &self.file.spec.setup {
            match step {
                SetupStep::Process(_) => all.push("it ran as a process on this machine, so its RBAC rules, its webhooks and faults of its pods are not tested"),
                SetupStep::SimulateOperands(_) => all.push("the pods of its operands were SIMULATED: they became ready without running"),
                _ => {}
            }
        }
        if self.only_admits {
            all.push("it changes no object in reaction to its samples, so its webhooks and watches are tested, and no reconciliation");
        }
        all.into_iter().map(str::to_owned).chain(self.untested.clone()).collect()
    }

    /// What is measured and what was seen, in sentences.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let mut all = match &self.unseen {
            Some(why) => vec![format!("its requests cannot be seen, so no fault of them is tried: {why}")],
            None => self.workloads.iter().map(|(workload, seen)| describe(&workload.name, seen)).collect(),
        };
        if self.unseen.is_none() && !self.seeks_panics {
            all.push(
                "panics are not judged, because its logs cannot be read or have one without a fault"
                    .to_owned(),
            );
        }
        let served: Vec<&str> = self.served().map(String::as_str).collect();
        all.push(match &served[..] {
            [] => "no stream shows outages for its users".to_owned(),
            names => format!("outages are measured by {}", names.join(", ")),
        });
        let objects: BTreeSet<String> =
            self.exercise.iter().filter_map(ExerciseAction::object).map(String::from).collect();
        all.push(if objects.is_empty() {
            "there is no exercise, so its reaction to changes is not tested".to_owned()
        } else {
            format!("its reaction is tested with {}", Vec::from_iter(objects).join(" and "))
        });
        all
    }
}

/// True if the assertion reads the declared stream of that name.
pub(crate) fn is_about(assertion: &Assertion, stream: &str) -> bool {
    assertion.patterns().iter().any(|pattern| pattern.0.split('/').next() == Some(stream))
}

/// None without streams.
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
        parts.push(format!("sends {} of requests", count(kinds.len(), "kind")));
    }
    if let Some(election) = &seen.election {
        parts.push(format!("holds {} for {} at a time", election.lock.title(), Span(election.duration)));
    }
    if parts.is_empty() {
        return format!("{workload} has no watch and sends no regular requests to the API");
    }
    format!("{workload} {}", parts.join(" and "))
}

/// The text with objects as kubectl takes them: without the groups of their kinds and, if all have the same, without their
/// namespace.
pub(crate) fn with_short_names(text: &str, known: &Knowledge) -> String {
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
