//! The records of one experiment in order: a series of attempts per stream, and a trace per step.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    action::{NodeAction, ProcessId, ProcessState, ProxyWork},
    actions::{Action, ApiAction},
    cluster::{
        digest::Listing,
        drain::{DrainLog, Reboot},
        membership::{Hashes, Membership},
        objects::ObjectRef,
        observation::{ContainerState, Failure, Observed},
        topology::{Fingerprint, Node, NodeRole},
    },
    faults::{Effect, Step, counts},
    history::HistoryEntry,
    maintenance::Task,
    plan::ResolvedPlan,
    record::{
        event::{ComponentWrite, Event, Phase, Record, RouteTime, SlowRequests, Stage, WatchEvent},
        load_slice::Slice,
        processors::Processors,
        request::RuleMatch,
    },
    result::{Reason, ReasonKind, RemarkKind, Topic, coverage::Boot},
    suite::Pattern,
    time::{Offset, Span},
};

use super::{
    application::History,
    exercise::Exercises,
    leftovers,
    observer_stall::{Stalls, sender_pod_node},
    requests::Requests,
    switched_off::{self, Stop},
};
use crate::error::MissingData;

pub use super::series::Series;

/// The responses of a series, each as its request time, response time and content.
pub(crate) fn responses(series: &Series) -> impl DoubleEndedIterator<Item = (Offset, Offset, &Observed)> {
    series.attempts.iter().filter_map(|a| a.response().map(|response| (a.sent, a.done, response)))
}

/// A point in time that is known only within bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BoundedTime {
    /// The lower bound.
    pub(crate) low: Offset,
    /// The upper bound, which is when recoup observed the event.
    pub(crate) at: Offset,
}

/// Whether and when a milestone was reached.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum MilestoneOutcome {
    /// The milestone was reached at this time.
    At(BoundedTime),
    /// The milestone had not been reached when observation ended.
    Never,
    /// No outage was observed. An outage shorter than this duration could have been missed.
    NotSeen(Duration),
}

/// An action of a step on a node.
#[derive(Clone, Debug)]
pub(crate) struct Injection {
    pub(crate) node: String,
    /// Just before the action.
    pub(crate) began: Offset,
    /// When the action took effect. This equals `done`, except for a vendor operation, which has
    /// effects from its start.
    pub(crate) ended: Offset,
    /// Just after the action.
    pub(crate) done: Offset,
    /// The affected processes.
    pub(crate) processes: Vec<ProcessId>,
}

/// The response to a request to delete or evict pods.
#[derive(Clone, Debug)]
pub(crate) struct DeletionResponse {
    /// The times of the request and the response.
    pub(crate) time: BoundedTime,
    pub(crate) refused: Option<Failure>,
}

/// The recorded execution of a step.
#[derive(Clone, Debug, Default)]
pub(crate) struct StepTrace {
    pub(crate) description: String,
    pub(crate) targets: Vec<String>,
    pub(crate) started: Offset,
    pub(crate) injected: Vec<Injection>,
    /// The checks that the fault took effect, each as the node, the expectation, whether it held, and the
    /// observed state.
    pub(crate) evidence: Vec<(String, String, bool, String)>,
    /// The failed checks in `evidence` that test the cluster's state after a maintenance procedure.
    pub(crate) missed_outcomes: Vec<String>,
    /// The node and the time of each process restart.
    pub(crate) returns: Vec<(String, BoundedTime)>,
    /// The node, start and end of each undo.
    pub(crate) undone: Vec<(String, Offset, Offset)>,
    /// The boots that recoup has waited for, each with the last time at which the machine was silent.
    pub(crate) boots: Vec<(Boot, Offset)>,
    /// The component's processes at the end, by node.
    pub(crate) processes_after: Vec<(String, Vec<ProcessState>)>,
    /// The responses to the step's deletion or eviction requests, by the pods in the request.
    pub(crate) deletions: BTreeMap<Vec<String>, Vec<DeletionResponse>>,
    /// What a `maintainNode` step has observed.
    pub(crate) drain: Option<DrainLog>,
    pub(crate) reboot: Option<Reboot>,
    /// The pods whose containers received a signal.
    pub(crate) signalled: Vec<String>,
    /// When a `change` step killed containers, and the name of their pod.
    pub(crate) crashed: Vec<(Offset, String)>,
    /// The objects that the step has created or patched.
    pub(crate) changed: Vec<ObjectRef>,
    /// When the last action of an exercise had finished.
    pub(crate) exercised: Option<Offset>,
    /// When killed pods had been replaced.
    pub(crate) replaced: Option<BoundedTime>,
    /// When the evicted or deleted pods had terminated. `None` while recoup still waits for them.
    pub(crate) gone: Option<MilestoneOutcome>,
    /// The number of seconds that a request load ran, if it ended early.
    pub(crate) seconds: Option<usize>,
    /// When the snapshot for an etcd restore was taken.
    pub(crate) saved: Option<BoundedTime>,
    /// A time at which every etcd member was stopped for the restore.
    pub(crate) restored: Option<Offset>,
}

impl StepTrace {
    /// The end of the last undo, if there was one.
    pub(crate) fn undone_at(&self) -> Option<Offset> {
        self.undone.iter().map(|(.., ended)| *ended).max()
    }

    /// The last time at which the fault was certainly in effect on all its nodes, if it was undone.
    pub(crate) fn lasted_until(&self) -> Option<Offset> {
        let until = |(node, began, _): &(String, Offset, Offset)| {
            self.boots.iter().find(|(boot, _)| boot.node == *node).map_or(*began, |(_, silent)| *silent)
        };
        self.undone.iter().map(until).min()
    }

    /// The step's target nodes, or a single empty name if the step has none.
    fn sites(&self) -> Vec<String> {
        if self.targets.is_empty() { vec![String::new()] } else { self.targets.clone() }
    }
}

/// The highest sequence number that was read back, by stream and slot.
type ReadBack = BTreeMap<String, BTreeMap<u64, u64>>;

/// The records of one experiment.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    pub(crate) plan: ResolvedPlan,
    /// The version of the control plane.
    pub(crate) kubernetes: String,
    /// The history of objects.
    pub(crate) history: super::history::History,
    pub(crate) nodes: Vec<String>,
    pub(crate) control_planes: Vec<String>,
    /// All nodes with their roles.
    pub(crate) topology: Vec<Node>,
    /// etcd's member list before the fault, if it was read.
    pub(crate) membership: Option<Membership>,
    /// The attempts of each stream.
    pub series: Vec<Series>,
    pub(crate) phases: BTreeMap<Phase, Offset>,
    pub(crate) steps: BTreeMap<u32, StepTrace>,
    /// Health problems before the fault, or `None` if health was not checked.
    pub(crate) before: Option<Vec<String>>,
    /// Health problems after the undo, or `None` if health was not checked.
    pub(crate) after: Option<Vec<String>>,
    pub(crate) notes: Vec<String>,
    /// The remarks of a game day.
    pub(crate) remarks: Vec<(Offset, RemarkKind, String)>,
    /// The per-second statistics of each step's request load, in order.
    pub(crate) loads: BTreeMap<u32, Vec<Slice>>,
    /// For each new Service: when its measurement finished, the number of other Services, and the time until
    /// each node could reach it.
    pub(crate) services: Vec<(Offset, u32, BTreeMap<String, RouteTime>)>,
    /// The first Service that stopped responding: its number, the total number of Services, and the affected
    /// nodes.
    pub(crate) lost_service: Option<(u32, u32, Vec<String>)>,
    /// The requests of a `slowRequests` step.
    pub(crate) slow_requests: Option<SlowRequests>,
    /// Readings of kube-proxy by node: the time and the number of Services.
    pub(crate) proxies: Vec<(Offset, u32, BTreeMap<String, ProxyWork>)>,
    /// Readings of the CPU usage of the host that runs the nodes.
    pub(crate) processors: Vec<(Offset, Processors)>,
    /// The stalls of the recoup process.
    pub(crate) stalls: Stalls,
    /// The writes that were read back, by API server or etcd member.
    pub(crate) read_backs: BTreeMap<String, Result<ReadBack, Failure>>,
    /// The hash of each etcd member's data after the experiment, by node.
    pub(crate) hashes: Option<Hashes>,
    /// The events of each watcher, by the API server that it uses.
    pub(crate) watched: BTreeMap<String, Vec<(Offset, WatchEvent)>>,
    /// The writes of leader-elected components from the audit logs, and the error if some logs could not be
    /// read.
    pub(crate) acted: Option<(Vec<ComponentWrite>, Option<Failure>)>,
    /// By Lease: how long a frozen leader may keep writing after it resumes, if recorded.
    pub(crate) grace: BTreeMap<String, Span>,
    pub(crate) snapshots: leftovers::ByNode,
    /// The containers before the baseline and after the undo, if they were listed.
    pub(crate) containers: (Option<Vec<ContainerState>>, Option<Vec<ContainerState>>),
    /// The states of the user's application.
    pub(crate) application: History,
    /// The requests of the clients behind the proxy.
    pub(crate) requests: Requests,
    /// The objects that exercises have listed.
    pub(crate) exercises: Exercises,
    /// By step: when a webhook began and stopped blocking an action of an exercise, and the API server's
    /// error.
    pub(crate) blocked: BTreeMap<u32, (Offset, Offset, String)>,
    /// The objects that `unchanged` assertions select, before the first step.
    pub(crate) objects_before: Option<Listing>,
    /// The objects that `unchanged` assertions select, at the end of the experiment.
    pub(crate) objects_after: Option<Listing>,
    /// The `waitFor` step that reached its time limit. The plan has no steps after it.
    pub(crate) expired_wait: Option<u32>,
    /// The requirement of the experiment that the cluster does not meet.
    pub(crate) unmet: Option<Reason>,
    /// Whether other people's pods may fill the nodes.
    pub(crate) has_other_users: bool,
    /// The number of attempts whose request was resent, by stream name.
    pub(crate) resent: BTreeMap<String, u64>,
    /// Why recoup aborted the experiment.
    pub(crate) aborted: Option<Reason>,
    /// The times of the first and the last record.
    pub(crate) span: (Offset, Offset),
}

impl Timeline {
    /// Creates a timeline without records.
    pub fn new(plan: &ResolvedPlan, fingerprint: &Fingerprint) -> Timeline {
        Timeline {
            plan: plan.clone(),
            nodes: fingerprint.nodes.iter().map(|node| node.name.clone()).collect(),
            control_planes: fingerprint
                .hosts_with_role(NodeRole::ControlPlane)
                .map(|n| n.name.clone())
                .collect(),
            kubernetes: fingerprint.kubernetes.clone(),
            has_other_users: fingerprint.provider.needs_context(),
            topology: fingerprint.nodes.clone(),
            series: plan.streams.iter().cloned().map(Series::new).collect(),
            grace: plan.grace.clone(),
            span: (Offset(u64::MAX), Offset(0)),
            ..Timeline::default()
        }
    }

    /// Adds a record. Ignores records that belong to the run rather than the experiment.
    pub fn push(&mut self, record: &Record) {
        let at = record.at;
        self.span = (self.span.0.min(at), self.span.1.max(at));
        self.application.push(record);
        self.requests.push(record);
        self.exercises.push(record);
        leftovers::push(&mut self.snapshots, &record.event);
        match &record.event {
            Event::Sample(sample) => {
                let series = self.series.get(sample.stream as usize);
                let lost = series.and_then(|series| switched_off::as_lost(series, self.stops(), sample));
                let sample = lost.as_ref().unwrap_or(sample);
                let series = usize::try_from(sample.stream).ok().and_then(|n| self.series.get_mut(n));
                series.into_iter().for_each(|series| series.push(sample, &mut self.stalls));
            }
            Event::Resent { stream } => {
                if let Some(series) = self.series.get(*stream as usize) {
                    *self.resent.entry(series.stream.name.clone()).or_default() += 1;
                }
            }
            Event::History { entry } => {
                self.history.push(at, entry);
                // No other step starts during a `change`.
                if let HistoryEntry::Crashed { uid } = &**entry
                    && let Some(pod) = self.history.get::<()>(uid, at)
                    && let Some(trace) = self.steps.values_mut().next_back()
                {
                    trace.crashed.push((at, pod.meta.name.clone()));
                }
            }
            Event::RequirementUnmet { reason } => {
                self.unmet = Some(ReasonKind::Unmet.skip(reason));
            }
            Event::QuorumProtected { reason } => {
                self.unmet = Some(ReasonKind::Quorum.of("").failed(reason));
            }
            Event::PhaseStarted { phase } => {
                let started = self.phases.entry(*phase).or_insert(at);
                // recoup restarts a baseline that shows no steady state. Only the last baseline counts.
                if *phase == Phase::Baseline {
                    *started = at;
                }
            }
            Event::Health { stage: Stage::Before, problems } => self.before = Some(problems.clone()),
            Event::Health { stage: Stage::After, problems } => self.after = Some(problems.clone()),
            Event::MembersListed(listed) => self.membership = Some(listed.clone()),
            Event::Precondition { finding, remedy } => self.notes.push(format!("{finding}: {remedy}")),
            Event::Remarked { kind, text } => self.remarks.push((at, *kind, text.clone())),
            Event::Note { message } => self.notes.push(message.clone()),
            Event::Containers { stage: Stage::Before, containers } => {
                self.containers.0 = Some(containers.clone())
            }
            Event::Containers { stage: Stage::After, containers } => {
                self.containers.1 = Some(containers.clone())
            }
            Event::ExperimentAborted { reason, topic, .. } => self.abort(reason, topic.clone()),
            Event::WritesReadBack { through, found, failure } => {
                let found = failure.clone().map_or_else(|| Ok(found.clone()), Err);
                self.read_backs.insert(through.clone(), found);
            }
            Event::MembersHashed { hashes } => self.hashes = Some(hashes.clone()),
            Event::Watched { through, news } => {
                self.watched.entry(through.clone()).or_default().push((at, news.clone()));
            }
            Event::Acted { acts, grace, failure } => {
                self.acted = Some((acts.clone(), failure.clone()));
                self.grace.clone_from(grace);
            }
            Event::Stalled { from, to } => {
                self.stalls.spans.push((*from, *to));
                self.series.iter_mut().for_each(|series| series.apply_again(*from, &mut self.stalls));
            }
            Event::Processors(processors) => self.processors.push((at, *processors)),
            Event::ServiceTimed { services, routes, .. } => {
                self.services.push((at, *services, routes.clone()));
            }
            Event::ServiceLost { service, services, nodes, .. } => {
                self.lost_service.get_or_insert_with(|| (*service, *services, nodes.clone()));
            }
            Event::SlowRequestsSent { requests, .. } => self.slow_requests = Some(*requests),
            Event::ProxiesRead { services, proxies, .. } => {
                self.proxies.push((at, *services, proxies.clone()));
            }
            Event::LoadSlice(slice) => {
                let slices = self.loads.entry(slice.step).or_default();
                slices.push(slice.clone());
                slices.sort_by_key(|slice| slice.from);
            }
            Event::StepStarted { step, targets, description, .. } => {
                let trace = self.trace(*step);
                trace.started = at;
                trace.targets.clone_from(targets);
                trace.description.clone_from(description);
            }
            Event::Injected { step, node, action, began, ended, report } => {
                let task = match action {
                    Action::Node(NodeAction::Maintain { task }) => Some(task),
                    _ => None,
                };
                let only_reads = matches!(
                    action,
                    Action::Node(
                        NodeAction::Inspect { .. }
                            | NodeAction::DropCount { .. }
                            | NodeAction::InspectNode
                            | NodeAction::Snapshot
                            | NodeAction::RunsWith { .. }
                            | NodeAction::LimitCount { .. }
                            | NodeAction::ReadEtcdSpace
                    )
                ) || task.is_some_and(Task::is_preparation);
                match task {
                    Some(Task::SaveSnapshot) => {
                        self.trace(*step).saved = Some(BoundedTime { low: *began, at: *ended })
                    }
                    Some(Task::SwapData) => drop(self.trace(*step).restored.get_or_insert(*ended)),
                    _ => {}
                }
                if let Action::Node(NodeAction::SignalContainers { pod, .. }) = action {
                    self.trace(*step).signalled.push(pod.clone());
                }
                if let Action::Api(ApiAction::Create { object, .. } | ApiAction::Patch { object, .. }) =
                    action
                {
                    self.trace(*step).changed.push(object.clone());
                }
                if !only_reads {
                    self.trace(*step).injected.push(Injection {
                        node: node.clone(),
                        began: *began,
                        ended: if matches!(action, Action::Driver(_)) { *began } else { *ended },
                        done: *ended,
                        processes: report.processes.iter().map(|process| process.id.clone()).collect(),
                    });
                }
            }
            Event::Evidence { step, node, check, effective, seen } => {
                self.trace(*step).evidence.push((node.clone(), check.clone(), *effective, seen.clone()));
            }
            Event::Exercised { step, .. } => {
                self.steps.entry(*step).and_modify(|trace| trace.exercised = Some(at));
            }
            Event::OutcomeMissed { step, check } => self.trace(*step).missed_outcomes.push(check.clone()),
            Event::ProcessBack { step, node, missing, seen, .. } => {
                self.trace(*step).returns.push((node.clone(), BoundedTime { low: *missing, at: *seen }));
            }
            Event::Undone { step, node, began, ended, .. } => {
                self.trace(*step).undone.push((node.clone(), *began, *ended));
            }
            // A machine counts as off until it responds.
            Event::Booted { step, node, silent, has_responded } => {
                let trace = self.trace(*step);
                if let Some((.., ended)) = trace.undone.iter_mut().rfind(|(other, ..)| other == node) {
                    let duration = Span(at.since(std::mem::replace(ended, at)));
                    trace
                        .boots
                        .push((Boot { node: node.clone(), duration, responded: *has_responded }, *silent));
                }
            }
            Event::LoadStarted { step, began, ended } => {
                let node = String::new();
                let processes = Vec::new();
                let injection = Injection { node, began: *began, ended: *ended, done: *ended, processes };
                self.trace(*step).injected.push(injection);
            }
            Event::LoadEnded { step, began, ended, seconds } => {
                let trace = self.trace(*step);
                trace.undone.push((String::new(), *began, *ended));
                trace.seconds = *seconds;
            }
            Event::ProcessesAfterFault { step, node, processes } => {
                self.trace(*step).processes_after.push((node.clone(), processes.clone()));
            }
            Event::DeletionResponse { step, pods, sent, refused } => {
                let trace = self.trace(*step);
                let response =
                    DeletionResponse { time: BoundedTime { low: *sent, at }, refused: refused.clone() };
                trace.deletions.entry(pods.clone()).or_default().push(response);
                if refused.is_none() {
                    let node = String::new();
                    let processes = Vec::new();
                    trace.injected.push(Injection { node, began: *sent, ended: at, done: at, processes });
                }
            }
            Event::ActionBlocked { step, began, why } => {
                drop(self.blocked.insert(*step, (*began, at, why.clone())))
            }
            Event::ObjectsListed { stage: Stage::Before, objects } => {
                self.objects_before = Some(objects.clone())
            }
            Event::ObjectsListed { stage: Stage::After, objects } => {
                self.objects_after = Some(objects.clone())
            }
            Event::RuleMatch(hit) => self.add_rule_match(hit, at),
            Event::RuleEnded { step } => {
                let lasts = self.lasts(*step);
                let trace = self.trace(*step);
                if lasts && !trace.injected.is_empty() {
                    trace.undone = trace.sites().into_iter().map(|node| (node, at, at)).collect();
                }
            }
            Event::WaitExpired { step } => {
                self.expired_wait = Some(*step);
                self.plan.steps.truncate(*step as usize);
            }
            Event::PodsGone { step, missing, seen } => {
                self.trace(*step).gone = Some(MilestoneOutcome::At(BoundedTime { low: *missing, at: *seen }));
            }
            Event::Drained { step, log } => self.trace(*step).drain = Some(log.clone()),
            Event::Rebooted { step, reboot } => {
                self.trace(*step).reboot = Some(reboot.clone());
                // A reboot that did not happen excuses nothing, and needs no evidence.
                if let Some(Step::MaintainNode(settings)) =
                    self.plan.steps.get_mut((*step as usize).wrapping_sub(1))
                {
                    settings.reboot = matches!(reboot, Reboot::Done { .. });
                }
            }
            Event::PodsStayed { step } => self.trace(*step).gone = Some(MilestoneOutcome::Never),
            Event::PodsReplaced { step, missing, seen } => {
                self.trace(*step).replaced = Some(BoundedTime { low: *missing, at: *seen });
            }
            _ => {}
        }
    }

    /// True if the step with this number has a duration.
    fn lasts(&self, step: u32) -> bool {
        self.plan.steps.get((step as usize).wrapping_sub(1)).is_some_and(|step| step.duration().is_some())
    }

    /// Records a match of a rule. For a rule with a duration, only the first match counts as an injection.
    /// For other rules, every match does.
    fn add_rule_match(&mut self, hit: &RuleMatch, at: Offset) {
        let lasts = self.lasts(hit.step);
        let trace = self.trace(hit.step);
        if !lasts || trace.injected.is_empty() {
            let injection = |node| Injection { node, began: at, ended: at, done: at, processes: Vec::new() };
            trace.injected.extend(trace.sites().into_iter().map(injection));
        }
    }

    fn trace(&mut self, step: u32) -> &mut StepTrace {
        self.steps.entry(step).or_default()
    }

    /// Whether any fault powers off a node, which boots when the fault is undone.
    pub(crate) fn powers_off_node(&self) -> bool {
        self.plan.causes(|effect| *effect == Effect::NodeStops)
    }

    /// The steps that inject faults, with their numbers, and with their traces if they have started.
    pub(crate) fn faults(&self) -> impl Iterator<Item = (u32, &Step, Option<&StepTrace>)> {
        let numbered = (1..).zip(&self.plan.steps);
        numbered.filter(|(_, step)| step.is_fault()).map(|(n, step)| (n, step, self.steps.get(&n)))
    }

    /// The periods in which a fault froze or powered off a node.
    pub(crate) fn stops(&self) -> impl Iterator<Item = Stop<'_>> {
        let traces = self
            .faults()
            .filter(|(_, step, _)| step.has(Effect::halts_node))
            .filter_map(|(_, step, trace)| Some((step, trace?)));
        traces.flat_map(|(step, trace)| {
            let is_isolated = matches!(step, Step::Isolate(_));
            trace.targets.iter().map(move |node| {
                let undone = trace.undone.iter().filter(|(other, ..)| other == node);
                let started: Offset = match trace.reboot {
                    Some(Reboot::Done { began, .. }) => began,
                    _ => trace.started,
                };
                Stop { node, is_isolated, started, undone: undone.map(|(.., ended)| *ended).max() }
            })
        })
    }

    /// The steps from which times are measured. A request load that accompanies another fault is excluded.
    fn decisive(&self) -> impl Iterator<Item = (&Step, Option<&StepTrace>)> {
        let steps = &self.plan.steps;
        self.faults().filter(|(_, step, _)| counts(steps, step)).map(|(_, step, trace)| (step, trace))
    }

    /// The nodes that faults were injected into.
    pub(crate) fn targets(&self) -> Vec<String> {
        self.targets_from(1)
    }

    /// The nodes that `step` and later steps injected faults into.
    pub(crate) fn targets_from(&self, step: u32) -> Vec<String> {
        let traces = self.faults().filter(|(n, ..)| *n >= step).filter_map(|(_, _, trace)| trace);
        let mut all: Vec<String> = traces.flat_map(|trace| trace.targets.clone()).collect();
        all.sort();
        all.dedup();
        all
    }

    /// The series whose streams match the pattern.
    pub(crate) fn matching(&self, pattern: &Pattern) -> Vec<&Series> {
        self.matching_from(pattern, 1)
    }

    /// The series that match `pattern`, where `@target` means the nodes that `step` or a later step targets,
    /// and `@others` means the nodes that no step targets.
    pub(crate) fn matching_from(&self, pattern: &Pattern, step: u32) -> Vec<&Series> {
        let hit = self.targets();
        let targets = self.targets_from(step);
        let mut others = self.nodes.clone();
        others.retain(|node| !hit.contains(node));
        let fitting =
            self.series.iter().filter(|series| pattern.fits(&series.stream.name, &targets, &others));
        let stops: Vec<Stop<'_>> = self.stops().collect();
        // `health/*/*` selects only the health checks of components, whichever functions are tested.
        let fitting = fitting.filter(|series| {
            pattern.function().is_some() || series.stream.observation.tested_function().is_none()
        });
        fitting.filter(|series| !switched_off::is_skipped(&self.series, &stops, pattern, series)).collect()
    }

    /// Like [`Timeline::matching`], but requires at least one series.
    ///
    /// # Errors
    /// If no series matches.
    pub(crate) fn require(&self, pattern: &Pattern) -> Result<Vec<&Series>, MissingData> {
        self.require_from(pattern, 1)
    }

    /// Like [`Timeline::require`], with the targets of [`Timeline::matching_from`].
    pub(crate) fn require_from(&self, pattern: &Pattern, step: u32) -> Result<Vec<&Series>, MissingData> {
        let matching = self.matching_from(pattern, step);
        let missing = || MissingData::NoMatchingStream { pattern: pattern.0.clone() };
        if matching.is_empty() { Err(missing()) } else { Ok(matching) }
    }

    /// Whether the pattern selects streams of recoup's sender pods, and these streams are missing because
    /// recoup could not reach the pods. A disabled probe cannot be the cause, because a suite cannot refer to
    /// its streams.
    pub(crate) fn out_of_reach(&self, pattern: &Pattern) -> bool {
        let from_nodes = |series: &Series| sender_pod_node(&series.stream.observation).is_some();
        // `recoup observe` has no steps, and its budgets may refer to any stream.
        !self.plan.steps.is_empty() && pattern.is_from_nodes() && !self.series.iter().any(from_nodes)
    }

    /// Notes that recoup stopped the experiment.
    pub(crate) fn abort(&mut self, why: &str, topic: Option<Topic>) {
        let topic: Topic = topic.unwrap_or_else(|| ReasonKind::Aborted.of(""));
        self.aborted = Some(topic.spoiled(format!("recoup stopped the experiment: {why}")));
    }

    /// The injection of the first fault.
    pub(crate) fn fault(&self) -> Option<BoundedTime> {
        let injected = self.decisive().filter_map(|(_, trace)| trace).flat_map(|trace| &trace.injected);
        let first = injected.min_by_key(|injection| injection.began)?;
        Some(BoundedTime { low: first.began, at: first.ended })
    }

    /// The first injection of `step`.
    pub(crate) fn injection_of(&self, step: u32) -> Option<BoundedTime> {
        let first = self.steps.get(&step)?.injected.iter().min_by_key(|injection| injection.began)?;
        Some(BoundedTime { low: first.began, at: first.ended })
    }

    /// The start of observation if the plan has no faults, and otherwise `None`.
    pub(crate) fn observation(&self) -> Option<BoundedTime> {
        let from = self.started();
        let breaks_nothing = !self.plan.steps.iter().any(Step::is_fault);
        breaks_nothing.then_some(BoundedTime { low: from, at: from })
    }

    /// The origin of all times: the fault, or the beginning of an observation.
    pub(crate) fn origin(&self) -> Option<BoundedTime> {
        self.fault().or_else(|| self.observation())
    }

    /// The end of the last fault's injection.
    pub(crate) fn last_injection(&self) -> Option<Offset> {
        self.decisive().filter_map(|(_, trace)| trace).flat_map(|t| &t.injected).map(|i| i.ended).max()
    }

    /// True if a fault from which times are measured has a duration.
    pub(crate) fn has_sustained_fault(&self) -> bool {
        self.decisive().any(|(step, _)| step.duration().is_some())
    }

    /// The start of the first undo. Returns an error if no undo was recorded.
    pub(crate) fn first_undo(&self) -> Result<Offset, MissingData> {
        let faults = self.decisive().filter_map(|(_, trace)| trace);
        let first = faults.flat_map(|trace| &trace.undone).map(|(_, began, _)| *began).min();
        first.ok_or(MissingData::NoFaultEnd)
    }

    /// When the last fault was over: at its undo, or at its injection if it needs no undo. `None` until all
    /// faults were injected and undone.
    pub(crate) fn undo(&self) -> Option<BoundedTime> {
        let undos = self.decisive().map(|(step, trace)| {
            let trace = trace?;
            let effects = step.fault().effects();
            let times = effects.iter().filter_map(Effect::restarts).map(|(_, times, _)| times as usize);
            if trace.injected.len() < trace.targets.len().max(1).saturating_mul(times.max().unwrap_or(1)) {
                return None;
            }
            if step.duration().is_none() {
                let injected = trace.injected.iter().map(|i| BoundedTime { low: i.began, at: i.done });
                return injected.max_by_key(|injection| injection.at);
            }
            let undone = |node: &String| trace.undone.iter().any(|(other, _, _)| other == node);
            let undos = trace.undone.iter().map(|(_, began, ended)| BoundedTime { low: *began, at: *ended });
            undos.max_by_key(|undo| undo.at).filter(|_| trace.targets.iter().all(undone))
        });
        undos.collect::<Option<Vec<_>>>()?.into_iter().max_by_key(|undo| undo.at)
    }

    /// The start of the baseline.
    pub(crate) fn started(&self) -> Offset {
        self.phases.get(&Phase::Baseline).copied().unwrap_or(self.span.0.min(self.span.1))
    }

    /// The start of the first step, or the end of observation if there was none.
    pub(crate) fn baseline_end(&self) -> Offset {
        let phase = self.phases.get(&Phase::Fault).copied();
        let step = self.steps.values().map(|trace| trace.started).min();
        let fault = self.fault().map(|fault| fault.low);
        [phase, step, fault].into_iter().flatten().min().unwrap_or(self.ended())
    }

    /// The end of observation: the start of the cleanup, or the last record.
    pub(crate) fn ended(&self) -> Offset {
        self.phases.get(&Phase::Cleanup).copied().unwrap_or(self.span.1)
    }
}
