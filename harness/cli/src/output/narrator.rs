//! Describes a run's events in lines, one for each change of state.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    time::Duration,
};

use recoup_judge::analysis::outage_detector::{Edge, OpenOutage, OutageDetector};
use recoup_model::{
    cluster::observation::{Failure, NodeState, Observed, holder_node},
    humanize::{self, count},
    plan::ResolvedPlan,
    record::event::{Event, Phase, Record, Sample, Stage, WatchEvent},
    result::{Reason, Verdict},
    streams::is_declared,
    time::Offset,
};

use crate::output::{bars::Status, describe::join_lines};

/// A stream has recovered once it succeeds for this long. Shorter recoveries are part of the outage.
const BACK: Duration = Duration::from_secs(1);
/// The maximum number of consecutive outages to describe. Some streams fail every few seconds.
const DESCRIBED: u32 = 3;
/// Outages further apart than this are not consecutive.
const APART: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct Narrator {
    total: usize,
    number: usize,
    /// The number of repetitions of each experiment.
    trials: HashMap<String, u32>,
    plan: Option<Box<ResolvedPlan>>,
    phase: Option<(Phase, Offset)>,
    /// The latest progress message of the phase.
    activity: Option<String>,
    now: Offset,
    outages: BTreeMap<String, OutageDetector>,
    /// How many consecutive outages each stream has had, and when the last one began.
    counts: HashMap<String, (u32, Offset)>,
    states: BTreeMap<String, String>,
    members: HashMap<String, String>,
    deletion_rejected: bool,
    /// The steps whose proxy rule has matched a request or connection.
    hit: HashSet<u32>,
    /// The streams that have responded. Tracked only for plans without faults.
    responding: HashSet<String>,
}

impl Narrator {
    /// Lines for an event; most events have none.
    pub fn describe(&mut self, record: &Record) -> Vec<String> {
        self.now = record.at;
        match &record.event {
            Event::Sample(sample) => self.describe_sample(sample),
            event => self.describe_event(event),
        }
    }

    /// Advances the clock in a time without records.
    pub fn advance(&mut self, now: Offset) {
        self.now = now;
    }

    pub fn status(&self) -> Status {
        let out = self
            .outages
            .iter()
            .filter_map(|(name, one)| Some((name, one.open()?)))
            .filter(|(_, out)| out.back.is_none());
        Status {
            experiment: self.plan.as_ref().map(|plan| (self.number, self.total, plan.id.clone())),
            phase: self.phase.map(|(phase, from)| (phase_name(phase), self.now.since(from))),
            activity: self.activity.clone(),
            outages: out.map(|(name, out)| (name.clone(), self.now.since(out.from))).collect(),
        }
    }

    fn describe_event(&mut self, event: &Event) -> Vec<String> {
        let line = match event {
            Event::RunStarted { run, recoup, seed, experiments, .. } => {
                self.total = experiments.len();
                experiments.iter().for_each(|id| *self.trials.entry(id.clone()).or_default() += 1);
                format!("run {run}: {}, seed {seed}, recoup {recoup}", count(self.total, "experiment"))
            }
            Event::ClusterProgress { message, .. } => self.activity.insert(message.clone()).clone(),
            Event::Note { message } => message.clone(),
            Event::ClusterReady { fingerprint, created, .. } => {
                let simulated = if fingerprint.provider.simulated() { "simulated " } else { "" };
                let how = if *created { "new" } else { "existing" };
                let name = &fingerprint.cluster;
                let kubernetes = &fingerprint.kubernetes;
                let nodes = count(fingerprint.nodes.len(), "node");
                format!("{simulated}cluster {name} ({how}) is ready: Kubernetes {kubernetes}, {nodes}")
            }
            Event::Inspected { inspection } => return recoup_report::inspection_lines(inspection),
            Event::TurnsPlanned { id, turns } => {
                self.total += turns.len().saturating_sub(1);
                let repetitions = self.trials.get(id).copied().unwrap_or_default();
                self.trials.extend(turns.iter().map(|turn| (turn.clone(), repetitions)));
                return Vec::new();
            }
            Event::ExperimentStarted { plan } => return self.begin_experiment(plan),
            Event::ExperimentSkipped { id, reasons, .. } => {
                self.number += 1;
                format!("{id}: SKIPPED: {}", Reason::join(reasons))
            }
            Event::Health { stage, problems } if !problems.is_empty() => {
                let when = if *stage == Stage::Before { "before" } else { "after" };
                format!("the cluster is not healthy {when} the experiment: {}", problems.join("; "))
            }
            Event::Precondition { finding, remedy } => format!("found: {finding}; {remedy}"),
            Event::PhaseStarted { phase } => {
                let mut lines = if *phase == Phase::Cleanup { self.end_outages() } else { Vec::new() };
                (self.phase, self.activity) = (Some((*phase, self.now)), None);
                let name = phase_name(*phase);
                match (self.only_observes(), phase) {
                    (false, _) => lines.push(format!("phase: {name}")),
                    (true, Phase::Baseline) => lines.push("observation started".to_owned()),
                    (true, _) => lines.push("observation finished".to_owned()),
                }
                return lines;
            }
            Event::StepStarted { step, description, .. } => format!("step {step}: {description}"),
            Event::Evidence { check, effective, seen, .. } => {
                let details = if seen.is_empty() { String::new() } else { format!(" ({seen})") };
                format!("evidence: {check}: {}{details}", if *effective { "yes" } else { "NO" })
            }
            Event::ProcessBack { node, seen, process, .. } => {
                format!("a new process ({}) has been running on {node} since {seen}", process.id.pid)
            }
            Event::Undone { node, action, .. } => format!("undone: {}", action.name_on(node)),
            Event::RuleMatch(hit) if self.hit.insert(hit.step) => {
                let what =
                    hit.request.as_ref().map_or_else(|| "a connection".to_owned(), |one| format!("`{one}`"));
                format!("step {}: the first match was {what} from {}", hit.step, hit.by.title())
            }
            Event::RelayLost { node } => format!("the relay on {node} exited"),
            Event::LoadStarted { step, .. } => format!("step {step}: the load started"),
            Event::LoadEnded { step, .. } => format!("step {step}: the load stopped"),
            Event::DeletionResponse { pods, refused, .. } => {
                return self.describe_deletion(pods, refused.as_ref());
            }
            Event::PodsReplaced { step, .. } => format!("step {step}: as many pods are ready as before"),
            Event::WritesReadBack { through, failure: Some(failure), .. } => {
                format!("writes could not be read back through {through}: {failure}")
            }
            Event::Watched { through, news: WatchEvent::Closed { failure: Some(failure) } } => {
                format!("the watch through {through} was closed ({failure})")
            }
            Event::Watched { through, news: WatchEvent::Expired } => {
                format!("the watch through {through} must relist: its resourceVersion expired")
            }
            Event::Acted { failure: Some(failure), .. } => {
                format!("the components' writes could not be read from the audit logs: {failure}")
            }
            Event::ExperimentAborted { id, reason, .. } => format!("{id} was aborted: {reason}"),
            Event::ExperimentFinished { result } => {
                let mut lines = self.end_outages();
                self.plan = None;
                (self.phase, self.activity) = (None, None);
                let mark = if result.simulated { " (SIMULATED)" } else { "" };
                let trial = self.trial(&result.id, result.trial);
                lines.push(format!("{}{trial}: {}{mark}", result.id, result.verdict));
                if result.verdict != Verdict::Pass {
                    lines.extend(result.reasons.iter().map(|reason| format!("  {reason}")));
                }
                return lines;
            }
            Event::RunFinished { interrupted: true } => "the run was interrupted".into(),
            _ => return Vec::new(),
        };
        vec![line]
    }

    /// True for a plan without faults, such as that of `recoup observe`.
    fn only_observes(&self) -> bool {
        self.plan.as_ref().is_some_and(|plan| plan.steps.is_empty())
    }

    /// The current experiment with its place in the run, for example `[2/3] etcd/quorum-loss`.
    pub fn title(&self, id: &str, trial: u32) -> String {
        format!("[{}/{}] {id}{}", self.number, self.total, self.trial(id, trial))
    }

    /// A suffix such as `, repetition 3 of 20`. Empty if the experiment runs only once.
    fn trial(&self, id: &str, trial: u32) -> String {
        match self.trials.get(id) {
            Some(trials) if *trials > 1 => format!(", repetition {trial} of {trials}"),
            _ => String::new(),
        }
    }

    fn begin_experiment(&mut self, plan: &ResolvedPlan) -> Vec<String> {
        self.number += usize::from(plan.earlier.is_empty());
        let title = self.title(&plan.id, plan.trial);
        let line = match plan.earlier.len() {
            0 => format!("{title}: {}", join_lines(&plan.hypothesis)),
            earlier if plan.unconfirmed_regressions() > 0 => {
                format!("{title}: execution {}, because it was slower than its baseline", earlier + 1)
            }
            earlier => format!("{title}: execution {}, after an inconclusive one", earlier + 1),
        };
        let total = self.total;
        let number = self.number;
        let trials = std::mem::take(&mut self.trials);
        *self = Narrator {
            total,
            number,
            trials,
            now: self.now,
            plan: Some(Box::new(plan.clone())),
            ..Narrator::default()
        };
        vec![line]
    }

    fn describe_deletion(&mut self, pods: &[String], refused: Option<&Failure>) -> Vec<String> {
        let pods = pods.join(", ");
        match refused {
            None => vec![format!("the API server accepted the deletion of {pods}")],
            Some(_) if std::mem::replace(&mut self.deletion_rejected, true) => Vec::new(),
            Some(failure) => {
                vec![format!("the API server has not accepted the deletion of {pods} yet: {failure}")]
            }
        }
    }

    fn describe_sample(&mut self, sample: &Sample) -> Vec<String> {
        let Some(stream) = self.plan.as_ref().and_then(|plan| plan.streams.get(sample.stream as usize))
        else {
            return Vec::new();
        };
        let name = stream.name.clone();
        let mut lines = Vec::new();
        if let Some(observed) = &sample.observed {
            lines.extend(self.describe_state(&name, observed));
        }
        if !is_important(&name) {
            return lines;
        }
        let only_observes = self.only_observes();
        let detector = self.outages.entry(name.clone()).or_insert_with(|| OutageDetector::new(BACK));
        match (&sample.failure, detector.push(sample)) {
            (Some(failure), Some(Edge::Began)) => {
                let (count, last) = self.counts.entry(name.clone()).or_default();
                *count = if sample.sent.since(*last) > APART { 1 } else { *count + 1 };
                *last = sample.sent;
                if *count <= DESCRIBED {
                    lines.push(format!("{name} is failing ({failure})"));
                } else if *count == DESCRIBED + 1 {
                    lines.push(format!("{name} fails repeatedly; the report has all of its outages"));
                }
            }
            (_, Some(Edge::Ended(out)))
                if self.counts.get(&name).is_none_or(|(count, _)| *count <= DESCRIBED) =>
            {
                lines.push(describe_outage(&name, &out));
            }
            (None, None)
                if only_observes && detector.open().is_none() && self.responding.insert(name.clone()) =>
            {
                lines.push(format!(
                    "{name} responded in {}",
                    humanize::duration(sample.done.since(sample.sent))
                ));
            }
            _ => {}
        }
        lines
    }

    /// Changes of leaders and nodes.
    fn describe_state(&mut self, stream: &str, observed: &Observed) -> Vec<String> {
        match observed {
            Observed::Member { id, leader, .. } => {
                let node = stream.rsplit('/').next().unwrap_or_default();
                self.members.insert(id.clone(), node.to_owned());
                let Some(leader) = leader else { return Vec::new() };
                let leader = self.members.get(leader).unwrap_or(leader).clone();
                // Until every member has responded, a leader's node may be unknown.
                if !self.members.values().any(|node| *node == leader) {
                    return Vec::new();
                }
                self.changed("raft leader", &leader)
            }
            Observed::Lease { holder, .. } => {
                let lease = stream.rsplit('/').next().unwrap_or_default();
                let node = if holder.is_empty() { "nobody" } else { holder_node(holder) };
                self.changed(&format!("holder of {lease}"), node)
            }
            Observed::Nodes(nodes) => {
                let condition = |node: &NodeState| {
                    let ready = if node.ready == "True" { "ready" } else { "NOT ready" };
                    let cordoned = if node.is_cordoned() { ", cordoned" } else { "" };
                    (format!("node {}", node.name), format!("{ready}{cordoned}"))
                };
                let mut changes = self.listed("node ", nodes.iter().map(condition).collect());
                for node in nodes {
                    changes.extend(self.changed(&format!("version of node {}", node.name), &node.version));
                }
                changes
            }
            Observed::Identified { certificate } => {
                let via = stream.split('/').nth(2).unwrap_or_default();
                self.changed(&format!("newest certificate of {via}"), certificate)
            }
            Observed::Containers(containers) => {
                let ids = containers.iter().map(|one| (one.title(), one.short_id().to_owned()));
                self.listed("container ", ids.collect())
            }
            _ => Vec::new(),
        }
    }

    /// Describes the changes since the last list of this kind, including added and removed items.
    fn listed(&mut self, kind: &str, list: BTreeMap<String, String>) -> Vec<String> {
        let known = self.states.keys().filter(|what| what.starts_with(kind)).cloned();
        let known: Vec<String> = known.collect();
        let mut changes = Vec::new();
        for gone in known.iter().filter(|what| !list.contains_key(*what)) {
            changes.extend(self.changed(gone, "absent"));
        }
        for (what, value) in list {
            if !known.is_empty() {
                self.states.entry(what.clone()).or_insert_with(|| "absent".to_owned());
            }
            changes.extend(self.changed(&what, &value));
        }
        changes
    }

    fn changed(&mut self, what: &str, value: &str) -> Vec<String> {
        match self.states.insert(what.to_owned(), value.to_owned()) {
            Some(before) if before != value => vec![format!("{what}: {value} (was {before})")],
            _ => Vec::new(),
        }
    }

    fn end_outages(&mut self) -> Vec<String> {
        std::mem::take(&mut self.outages)
            .iter()
            .filter_map(|(name, one)| Some(describe_outage(name, &one.open()?)))
            .collect()
    }
}

fn describe_outage(name: &str, out: &OpenOutage) -> String {
    let failed = count(out.failed, "failed attempt");
    match out.back {
        Some(back) => {
            let gap = humanize::duration(back.since(out.from));
            format!("{name} recovered after {gap} ({failed})")
        }
        None => format!("{name} has been failing since {} ({failed})", out.from),
    }
}

/// Whether users would notice an outage of this stream: the load balancer, the Service, or a user-defined
/// stream. The other streams appear only in the report.
fn is_important(stream: &str) -> bool {
    let of_lb = stream.starts_with("api/") && stream.contains("/lb/reused");
    let of_workload = stream.starts_with("workload/service/") || stream.starts_with("url/");
    of_lb || of_workload || stream == "converge" || stream == "schedule" || is_declared(stream)
}

fn phase_name(phase: Phase) -> String {
    format!("{phase:?}").to_lowercase()
}

#[cfg(test)]
#[path = "narrator_tests.rs"]
mod tests;
