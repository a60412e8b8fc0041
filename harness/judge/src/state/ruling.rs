//! Applies the impacts and the known issues to the cases of the rules.
//!
//! A stale cache does not excuse every decision of a controller. The judge runs the rule again with a cache from
//! before the fault, and excuses only the violations that disappear. For example, the controller may drop a pod that
//! became ready during the fault, but not a pod that was always ready.

use std::{collections::BTreeSet, time::Duration};

use recoup_model::{
    action::Process,
    faults::Step,
    history::{Ownership, Resource},
    result::Measure,
    state::{
        RuleName,
        canaries::{self, MAY_STAY_PENDING, Operation},
    },
    suite::Assertion,
    time::{Offset, Span},
};

use super::{
    case::{Case, CaseOutcome, Deviation},
    context::{Context, ManifestChange},
    convergence,
    history::Gap,
    known_issues::{self, Match, Occurrence},
    rule::{Check, Rule},
};
use crate::{
    analysis::timeline::Timeline,
    host::{Failure, Host},
    impacts::{
        Component, INFORMER_BACKOFF, Impact, ImpactType, Impacts, OPEN, STATUS_REPORT, Subject,
        longest_without,
    },
};

/// What a case means for the experiment.
pub(super) enum Ruling<'h> {
    Held,
    Excused(&'h Impact<'h>),
    /// The deviation continues, but is still within its time limit.
    Pending,
    /// The case cannot be decided, for this reason.
    Unobserved(String),
    /// The rule was violated, but possibly only because of CPU contention.
    ExplainedByHost(Failure),
    Violated(Match<'h>),
}

/// Evaluates rules, and rules on their cases.
pub(super) struct StateJudge<'h> {
    pub cx: Context<'h>,
    pub timeline: &'h Timeline,
    pub impacts: &'h Impacts<'h>,
    host: &'h Host,
    /// Whether every remaining difference counts as overdue.
    pub is_final: bool,
}

fn manifest_changes(timeline: &Timeline) -> Vec<ManifestChange> {
    let mut all: Vec<ManifestChange> = Vec::new();
    for (number, step) in (1..).zip(&timeline.plan.steps) {
        let (Step::Change(names), Some(trace)) = (step, timeline.steps.get(&number)) else { continue };
        for operation in names.0.iter().filter_map(|name| canaries::change(name)).flatten() {
            if let Operation::StaticPod(manifest) = operation {
                all.push(ManifestChange { at: trace.started, is_removal: manifest.is_none() });
            }
        }
    }
    all
}

impl<'h> StateJudge<'h> {
    /// A judge for the history until the time `ended`.
    pub fn new(
        timeline: &'h Timeline,
        impacts: &'h Impacts<'h>,
        host: &'h Host,
        ended: Offset,
    ) -> StateJudge<'h> {
        let nodes = timeline.history.tracks_of(Resource::Node).map(|track| track.meta().name.as_str());
        let kubelet_starts = nodes.flat_map(|node| {
            let restarts = impacts.on(&Subject::processes(&[Process::Kubelet], node), &[ImpactType::Restart]);
            // A step that restarts the kubelet several times has one impact.
            let traces = restarts.iter().filter_map(|impact| timeline.steps.get(&impact.origin.step()?));
            let returns = traces.flat_map(|trace| &trace.returns).map(|(_, time)| time.at);
            Vec::from_iter(returns.chain(restarts.iter().map(|impact| impact.ended)).map(|at| (node, at)))
        });
        let cx = Context {
            history: &timeline.history,
            kubernetes: &timeline.kubernetes,
            started: timeline.started(),
            baseline_end: timeline.baseline_end(),
            ended,
            is_observation: timeline.plan.steps.is_empty(),
            has_canaries: !timeline.plan.state.canaries.is_empty(),
            final_state: &timeline.plan.state.final_state,
            kubelet_starts: kubelet_starts.collect(),
            manifest_changes: manifest_changes(timeline),
            former_schedulers: crate::requests::former_schedulers(timeline),
            stale_caches: Vec::new(),
        };
        StateJudge { cx, timeline, impacts, host, is_final: false }
    }

    /// Whether the verdict depends on a case.
    pub fn is_enforced(&self, rule: &Rule, case: &Case<'_>) -> bool {
        let checks = &self.timeline.plan.state;
        let is_own = self.cx.has_canaries && case.track.meta().ownership() != Ownership::Other;
        // `noWritesWithoutLease` leaves some writes to this rule.
        let is_delegated = rule.name == RuleName::LeaseRelease
            && self
                .timeline
                .plan
                .assertions
                .iter()
                .any(|one| matches!(one, Assertion::NoWritesWithoutLease(_)));
        checks.strict || is_own || is_delegated || checks.rules.contains(&rule.name)
    }

    /// Whether the effect of a case on the verdict depends on how long it continues.
    pub fn needs_time(&self, case: &Case<'_>, ruling: &Ruling<'_>) -> bool {
        match ruling {
            Ruling::Pending => true,
            Ruling::ExplainedByHost(_) => case.until.is_none(),
            Ruling::Violated(matched) => matched.is_provisional(case) && !self.timeline.plan.state.strict,
            Ruling::Held | Ruling::Excused(_) | Ruling::Unobserved(_) => false,
        }
    }

    /// The cases of a rule with their rulings. Differences that have converged before the time `since` are omitted.
    pub fn evaluate(&self, rule: &Rule, since: Offset) -> Vec<(Case<'h>, Ruling<'h>)> {
        if !rule.applies(&self.cx) {
            return Vec::new();
        }
        let cases = rule.checks.iter().flat_map(|check| match check {
            Check::Never(find) => self.mark_outdated(*find),
            Check::Converges(convergence) => convergence::cases(&self.cx, convergence, since),
        });
        let ruled = cases.filter(|case| rule.judges(&self.cx, case.track)).map(|mut case| {
            if let Some(limit) = self.time_limit(&case) {
                case.message += &format!(
                    " (for at least {}; the limit is {})",
                    Span(self.end(&case).since(case.at)),
                    Span(limit)
                );
            }
            let ruling = self.rule_on(rule, &case);
            (case, ruling)
        });
        ruled.collect()
    }

    /// Runs a check, and marks the violations that disappear if a delayed controller-manager has used an earlier state.
    fn mark_outdated(&self, find: fn(&Context<'h>) -> Vec<Case<'h>>) -> Vec<Case<'h>> {
        let mut cases = find(&self.cx);
        if cases.iter().any(Case::is_violated) {
            let stale_caches = self.delays(&Subject::processes(&[Process::KubeControllerManager], ""));
            let remaining = find(&Context { stale_caches, ..self.cx.clone() });
            let remaining = BTreeSet::from_iter(
                remaining.iter().filter(|case| case.is_violated()).map(|case| (case.id(), case.at)),
            );
            for case in cases
                .iter_mut()
                .filter(|case| case.is_violated() && !remaining.contains(&(case.id(), case.at)))
            {
                case.deviation = Deviation::Outdated;
            }
        }
        cases
    }

    /// The only place where a case meets the impacts and the known issues.
    fn rule_on(&self, rule: &Rule, case: &Case<'h>) -> Ruling<'h> {
        let gap = match case.outcome {
            CaseOutcome::Held => return Ruling::Held,
            CaseOutcome::Unobserved(None) => return Ruling::Unobserved(case.describe()),
            CaseOutcome::Unobserved(gap) => gap,
            CaseOutcome::Violated => None,
        };
        let earliest =
            self.impacts.earliest(case.node, self.preceding_gap(case).map_or(case.at, |gap| gap.from));
        if let Some(impact) = self.covering(case, earliest) {
            return Ruling::Excused(impact);
        }
        if let Some(gap) = gap {
            return self.hidden_by(gap, case);
        }
        let responsible = match case.deviation {
            Deviation::Late(components, _) => {
                case.also_needs.iter().fold(Subject::processes(components, case.node), |subject, node| {
                    subject.and(Component::Process(Process::Kubelet), node)
                })
            }
            _ => Subject::processes(&[Process::Kubelet], case.node),
        };
        let (delays, end) = (self.delays(&responsible), self.end(case));
        let lasted = longest_without(delays.clone(), case.at, end);
        if let Some(limit) = self.time_limit(case) {
            let resources = rule.reads.iter().chain(&case.also_reads).chain([&case.track.meta().resource]);
            let gaps = resources
                .filter_map(|resource| self.cx.history.gaps_in(*resource, &case.track.meta().namespace));
            let gaps: Vec<&Gap> = gaps.flatten().filter(|gap| gap.overlaps(case.at, end)).collect();
            let pauses = gaps.iter().map(|gap| (gap.from, gap.to.unwrap_or(OPEN))).chain(delays);
            if longest_without(pauses.collect(), case.at, end) < limit {
                let delay = self.impacts.covering(&responsible, &[ImpactType::Delay], case.at, end);
                return match gaps.last() {
                    _ if case.until.is_none() => Ruling::Pending,
                    Some(gap) if lasted >= limit => self.hidden_by(gap, case),
                    _ => delay.map_or(Ruling::Held, Ruling::Excused),
                };
            }
            let time = Span(lasted);
            let measure = match case.until {
                Some(_) => Measure::Measured { value: time, low: time, high: time },
                None => Measure::Censored { more_than: time },
            };
            let failure = Failure::late_or_stuck(measure, Span(limit), (case.at, end));
            if self.host.explains(&failure) {
                return Ruling::ExplainedByHost(failure);
            }
        }
        if let Some(pod) = self.pod_without_room(case) {
            return Ruling::Unobserved(format!(
                "{}; this is uncertain, because the node of the canaries had no room for the pod {pod}",
                case.describe()
            ));
        }
        let matched = known_issues::find(
            self.timeline,
            self.impacts,
            &Occurrence { rule: rule.name, case, earliest, lasted },
        );
        if matches!(matched, Match::Known(_)) {
            return Ruling::Violated(matched);
        }
        // The documentation allows this, but it is reported on the versions in which a known bug causes it.
        let object = Subject::object(case.track.meta(), &case.key, case.node);
        if case.deviation == Deviation::NotReady
            && lasted <= STATUS_REPORT
            && let Some(impact) =
                self.impacts.covering(&object, &[ImpactType::BrieflyNotReady], earliest, case.at)
        {
            return if case.until.is_some() { Ruling::Excused(impact) } else { Ruling::Pending };
        }
        let exit = case.exited_process().map(|process| Failure::of_leader(self.timeline, process, case.at));
        exit.filter(|exit| self.host.explains(exit))
            .map_or(Ruling::Violated(matched), Ruling::ExplainedByHost)
    }

    /// A canary pod that may have kept a case from converging. Canaries are pinned to their nodes, which others may
    /// fill or remove on an existing cluster.
    fn pod_without_room(&self, case: &Case<'_>) -> Option<String> {
        let limit = self.time_limit(case)?;
        if !self.timeline.has_other_users {
            return None;
        }
        let pod = self.cx.pods(case.at.plus(limit)).find(|pod| {
            pod.is_canary()
                && !pod.meta.labels.has(MAY_STAY_PENDING, "true")
                && (pod.reason == "Unschedulable" || pod.reason.starts_with("OutOf"))
        })?;
        Some(pod.meta.name.clone())
    }

    /// The impact that covers the start of a deviation, which was between `earliest` and [`Case::at`].
    fn covering(&self, case: &Case<'_>, earliest: Offset) -> Option<&'h Impact<'h>> {
        let object = Subject::object(case.track.meta(), &case.key, case.node);
        let controllers = Subject::processes(&[Process::KubeControllerManager], "");
        let find = |subject: &Subject<'_>, impact_type: ImpactType, from: Offset| {
            self.impacts.covering(subject, &[impact_type], from, case.at)
        };
        let impact = match case.deviation {
            Deviation::Incorrect => None,
            Deviation::Restart => find(&object, ImpactType::Restart, earliest)
                .or_else(|| self.impacts.power_off(case.node, case.running_since()?, case.at)),
            Deviation::NotReady => find(&object, ImpactType::NotReady, earliest),
            Deviation::RepeatedWrite => find(&controllers, ImpactType::RepeatedWrite, case.at),
            Deviation::Outdated => find(&controllers, ImpactType::Delay, case.at),
            // The state must converge even after a rollback.
            Deviation::Late(..) => return None,
        };
        let objects = Subject::new(Component::Objects, "");
        impact
            .or_else(|| find(&objects, ImpactType::Rollback, case.at))
            .or_else(|| find(&objects, ImpactType::UnseenRollback, self.preceding_gap(case)?.from))
    }

    /// The gap in which a change happened, if a list instead of a watch has delivered the change.
    fn preceding_gap(&self, case: &Case<'_>) -> Option<&'h Gap> {
        let object = case.track.meta();
        self.cx
            .history
            .gaps_in(object.resource, &object.namespace)?
            .iter()
            .find(|gap| gap.overlaps(case.at, case.at))
    }

    /// The impact on the API that has interrupted recoup's own watch.
    pub fn cause_of(&self, gap: &Gap) -> Option<&'h Impact<'h>> {
        self.impacts.covering(
            &Subject::api(""),
            &[ImpactType::Outage, ImpactType::Errors],
            gap.from,
            gap.to.unwrap_or(OPEN),
        )
    }

    fn hidden_by(&self, gap: &Gap, case: &Case<'_>) -> Ruling<'h> {
        match self.cause_of(gap) {
            Some(impact) => Ruling::Excused(impact),
            None => Ruling::Unobserved(format!(
                "{}; this is uncertain, because a watch was interrupted: {}",
                case.describe(),
                gap.reason
            )),
        }
    }

    fn delays(&self, subject: &Subject<'_>) -> Vec<(Offset, Offset)> {
        self.impacts.on(subject, &[ImpactType::Delay]).iter().map(|delay| (delay.from, delay.to)).collect()
    }

    fn end(&self, case: &Case<'_>) -> Offset {
        case.until.unwrap_or(self.cx.ended)
    }

    /// The time in which a difference must converge.
    fn time_limit(&self, case: &Case<'_>) -> Option<Duration> {
        let Deviation::Late(_, usual) = case.deviation else { return None };
        if self.is_final {
            return None;
        }
        let mut limit = usual + case.extra_time;
        if self.cx.is_observation {
            limit += INFORMER_BACKOFF;
        }
        Some(limit)
    }
}
