//! Builds the plans for a trial's first pass and confirmation run, including the assertions that must hold
//! under its fault.
//!
//! The first pass has the same time limits as a confirmation run. With shorter limits, every slow but correct
//! application would cost a new installation. Once a finding has failed the check, similar short faults have a limit
//! of about 20 s.
//!
//! After a failed write, a trial waits up to 12 s for a retry. For objects with generated names it always waits that
//! long, to detect a duplicate from `RequeueAfter: 10s`.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use recoup_model::{
    cluster::request::{AnyOf, RequestMatch},
    faults::{Exercise, ExerciseAction, Expectation, Step, Wait},
    plan::Plan,
    suite::{Assertion, Gap, Nothing, Resumes},
    time::Span,
};
use serde_json::Value;

use crate::{
    AppModel, ExperimentRun,
    app_model::{NO_PANIC, is_about},
    learn::{Behaviour, Election, RequestType},
    manifests::is_resource,
    trial::{Downtime, FaultType, Trial},
};

/// The duration of a leader takeover with the usual 15 s Lease. Every trial's timeout allows for it.
const USUAL_TAKEOVER: Duration = Duration::from_secs(25);
/// How long an experiment keeps observing after its time limits have passed.
const OVERTIME: Duration = Duration::from_secs(20);
/// An application may notice a fault only in the next round of its loop.
const NEXT_ROUND: Span = Span::seconds(12);
/// A client that gives up after a fault does so within this time.
const GIVEN_UP: Span = Span::seconds(1);
/// The time in which an untouched object may return to its state.
const RESTORED: Span = Span::seconds(30);

impl Trial {
    /// Builds the first pass, the cheapest experiment that can show a failure. It runs only the actions that
    /// the fault can affect.
    pub fn first_pass(&self, id: String, known: &AppModel) -> Plan {
        let mut plan = self.narrowed_plan(id, known, &known.exercise_with_content(Value::clone));

        if plan.declared.is_empty() && self.downtime == Downtime::None {
            plan.stable = GIVEN_UP;
        }
        let mut plan = known.first_pass(plan, self.kind.allows_shortcuts());
        if let (Some(first_pass), Some(action)) = (&mut plan.first_pass, self.action()) {
            let index = action as usize - 1;
            let delays_owner = self.kind == FaultType::LateEvents
                && self.resource().is_some_and(|resource| known.exercises(resource));
            first_pass.awaits_requeue =
                (self.kind.fails_request() || delays_owner) && known.generated_in(index).next().is_some();
        }
        plan
    }

    /// Whether the first pass `ran` failed only because the content of objects differs from the runs without
    /// faults.
    pub fn differs_only_in_content(&self, ran: &ExperimentRun, known: &AppModel) -> bool {
        let exercises = ran.exercises();
        let without_content = self.narrowed_plan(String::new(), known, &known.exercise);
        let is_unmet = |(number, step): (u32, &Step)| matches!(step, Step::Exercise(exercise) if exercises.unmet(number, exercise).is_some());
        ran.symptoms.iter().all(|symptom| matches!(symptom.kind, recoup_judge::SymptomKind::Objects { .. }))
            && !(1..).zip(&without_content.steps).any(is_unmet)
    }

    /// Whether the trial's steps include their own exercise. Action numbers in its rules then refer to that
    /// exercise.
    pub fn has_own_exercise(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Exercise(_)))
    }

    /// The resource that the trial's last proxy rule matches.
    pub fn resource(&self) -> Option<&String> {
        self.rules().last()?.matching.resource.as_ref()?.words().first()
    }

    /// Returns the indices of the actions that the fault can affect.
    pub fn affected_actions(&self, known: &AppModel) -> Range<usize> {
        let all = 0..known.exercise.len();

        let index = match (self.action(), self.resource()) {
            _ if self.has_own_exercise() => 0,
            (Some(number), _) if self.kind != FaultType::Pair => number as usize - 1,
            (None, Some(resource)) if self.downtime == Downtime::None && !self.is_long() => {
                known.first_action_with(resource).unwrap_or_default()
            }
            _ => return all,
        };
        independent_parts(&known.exercise).into_iter().find(|part| part.contains(&index)).unwrap_or(all)
    }

    fn narrowed_plan(&self, id: String, known: &AppModel, actions: &[ExerciseAction]) -> Plan {
        let range = self.affected_actions(known);
        let renumber = |number: &mut Option<u32>| *number = number.map(|number| number - range.start as u32);
        let mut trial = self.clone();
        trial.race.iter_mut().for_each(|race| race.action -= range.start);
        for step in &mut trial.steps {
            if let Step::Requests(rule) = step {
                renumber(&mut rule.matching.from_action);
            }
        }
        for assertion in &mut trial.assertions {
            if let Assertion::AtMost(limit) = assertion {
                renumber(&mut limit.in_action);
            }
        }
        trial.plan(id, known, &actions[range])
    }

    /// Builds the confirmation run, which also serves as the replay of a finding.
    pub fn experiment(&self, id: String, known: &AppModel) -> Plan {
        if !self.needs_reference {
            return self.plan(id, known, &known.exercise);
        }
        // A replay must not contain the expected strings, which may be secrets. It reads them from an
        // exercise without the fault.
        let mut plan = self.plan(id, known, &known.exercise_with_content(|_| Expectation::SAME.into()));
        let reference = Exercise {
            actions: known.exercise.clone(),
            within: Span(self.recovery_timeout + known.slowness()),
            records: Vec::new(),
        };
        plan.steps.insert(0, Step::Exercise(reference));
        plan
    }

    fn plan(&self, id: String, known: &AppModel, actions: &[ExerciseAction]) -> Plan {
        // After a fault in the last action, only repeating the exercise shows that the application still
        // reconciles.
        let is_in_last = self.action().is_some_and(|number| number as usize == actions.len());
        let is_repeated = is_in_last
            && is_repeatable(actions)
            && actions.last().is_some_and(|last| last.created().is_none());
        let exercises_after_restart = self.downtime != Downtime::None
            && actions.len() == known.exercise.len()
            && (is_repeated || self.action().is_none());
        let recovery_timeout = Span(self.recovery_timeout + known.slowness());
        let mut assertions = self.on_streams(known, recovery_timeout);
        let mut streams = known.streams.clone();
        streams.retain(|name, _| assertions.iter().any(|assertion| is_about(assertion, name)));
        assertions.extend(self.assertions.iter().cloned());
        assertions
            .extend(known.watches_resume(recovery_timeout, exercises_after_restart).map(Assertion::Resumes));
        assertions.extend(self.requests_resume(known, recovery_timeout).map(Assertion::Resumes));
        assertions.extend(known.untouched_assertion(RESTORED));
        // Faults other than proxy rules remove the pods or the API server, which makes the logs unavailable.
        if known.checks_panics && self.rules().next().is_some() {
            assertions.push(NO_PANIC);
        }
        assertions.retain(|assertion| !known.disabled_assertions.contains(assertion));
        let mut plan = known.plan(id, self.steps.clone(), streams);
        plan.hypothesis = format!("{} tolerates {}.", known.name(), self.fault);
        plan.observe = Span(recovery_timeout.0 + OVERTIME);
        let exercise =
            |actions| Step::Exercise(Exercise { actions, within: recovery_timeout, records: Vec::new() });
        if !actions.is_empty() {
            let mut actions = vec![actions; 1 + usize::from(is_repeated)].concat();
            if let Some(race) = &self.race
                && let Some(expected) = &mut actions[race.action].expect
            {
                expected.created.insert(race.of.clone(), race.expected);
            }
            plan.steps.push(exercise(actions));
        } else if assertions.is_empty() {
            // A plan needs at least one assertion. The application's readiness is checked at the end in any
            // case.
            assertions.push(Assertion::NoLostWrites(Nothing {}));
        } else if !plan.declared.is_empty() && known.behaviours().all(|seen| seen.regular.is_empty()) {
            plan.stable = NEXT_ROUND;
        }
        if let Some(aftermath) = self.aftermath {
            plan.steps.push(Step::Wait(Wait(aftermath)));
            plan.steps.extend(is_repeatable(actions).then(|| exercise(actions.to_vec())));
        }
        Plan { assertions, ..plan }
    }

    fn on_streams(&self, known: &AppModel, recovery_timeout: Span) -> Vec<Assertion> {
        let usual = known.stream_assertions();
        let until_ready = Span(self.lasts + recovery_timeout.0);
        let mut assertions = if self.downtime == Downtime::None { usual.clone() } else { Vec::new() };
        for (name, stream) in &known.streams {
            let is_served = known.served().any(|served| served == name);
            if !(is_served || stream.reconcile.is_some())
                || assertions.iter().any(|assertion| is_about(assertion, name))
            {
                continue;
            }
            let limit =
                if is_served && self.downtime == Downtime::Restart { known.restart } else { until_ready };
            let own_limits = usual.iter().filter_map(|assertion| match assertion {
                Assertion::Gap(gap) if is_about(assertion, name) => Some(gap.max),
                _ => None,
            });
            assertions.push(Assertion::Gap(Gap::at_most(name, own_limits.fold(limit, Span::max))));
        }
        assertions
    }

    /// Returns assertions that the periodic requests resume.
    ///
    /// A trial whose fault is tied to an action does not wait for the next Lease renewal. The fault does not
    /// affect leader election, and the rest of the exercise shows that there is a leader.
    fn requests_resume(&self, known: &AppModel, recovery_timeout: Span) -> impl Iterator<Item = Resumes> {
        let mut all: BTreeMap<&RequestType, Resumes> = BTreeMap::new();
        for seen in known.behaviours() {
            for (kind, cadence) in &seen.regular {
                let spares_resync =
                    !self.is_long() && (self.action().is_some() || !self.kind.fails_request());
                if (self.action().is_some() && seen.is_of_election(kind))
                    || (spares_resync && known.is_resync(seen, kind))
                {
                    continue;
                }
                let first = Resumes {
                    matching: kind.matching(),
                    within: Span(recovery_timeout.0 + cadence.pause),
                    count: 0,
                    on_demand: false,
                };
                all.entry(kind).or_insert(first).count += cadence.senders;
            }
        }
        all.into_values()
    }
}

/// Splits an exercise by the objects that it acts on. A part that leaves something behind includes all later actions.
fn independent_parts(actions: &[ExerciseAction]) -> Vec<Range<usize>> {
    let mut parts: Vec<Range<usize>> = Vec::new();
    for part in actions.chunk_by(|action, next| action.object() == next.object()) {
        let start = parts.last().map_or(0, |last| last.end);
        if !is_repeatable(part) {
            parts.push(start..actions.len());
            break;
        }
        parts.push(start..start + part.len());
    }
    parts
}

/// Whether an exercise can run twice: it leaves no new objects, and reverts its changes to existing ones.
fn is_repeatable(actions: &[ExerciseAction]) -> bool {
    let last = actions.last().and_then(|last| last.expect.as_ref());
    let is_reverted = |action: &ExerciseAction| {
        let mut others = actions.iter().filter(|other| *other != action && other.object() == action.object());
        others.any(|other| action.created().is_none() || other.delete.is_some())
    };
    last.is_some_and(|expect| expect.created.values().all(|count| *count == 0))
        && actions.iter().all(is_reverted)
}

impl AppModel {
    /// The extra time that the application is allowed because of a long lease duration or slow reactions.
    pub(crate) fn slowness(&self) -> Duration {
        let takeovers = self.behaviours().flat_map(|seen| &seen.election).map(Election::takeover);
        takeovers.max().unwrap_or_default().saturating_sub(USUAL_TAKEOVER)
            + Duration::from_secs(self.reaction.as_secs() * 2)
    }

    /// Returns the resources that a workload watches: its primary resources first, then in the order in which
    /// the watches were opened.
    pub(crate) fn watched_by<'b>(&self, seen: &'b Behaviour) -> Vec<&'b str> {
        let mut watches = Vec::from_iter(&seen.watches);
        watches.sort_by_key(|(resource, watched)| {
            let is_written = seen.regular.keys().any(|kind| kind.resource == **resource);
            (!watched.is_standing, !self.exercises(resource), !is_written, watched.since)
        });
        watches.into_iter().map(|(resource, _)| resource.as_str()).collect()
    }

    /// Whether a new process may lack the watch of `resource`. Only the watches of primary resources must
    /// always be open.
    ///
    /// controller-runtime, for example, starts an informer on the first read of a kind. See
    /// `ReaderFailOnMissingInformer` in
    /// <https://github.com/kubernetes-sigs/controller-runtime/blob/v0.22.4/pkg/cache/cache.go>.
    pub(crate) fn is_watched_on_demand(&self, resource: &str) -> bool {
        self.behaviours().any(|seen| {
            let is_main = self.exercises(resource) || self.watched_by(seen).first() == Some(&resource);
            seen.watches.get(resource).is_some_and(|watched| !(watched.is_standing && is_main))
        })
    }

    /// Returns the index of the first action on `resource`, or else of the first one that makes the application create it.
    pub(crate) fn first_action_with(&self, resource: &str) -> Option<usize> {
        let acts_on = |action: &ExerciseAction| {
            action.object().is_some_and(|object| is_resource(&object.kind, resource))
        };
        let creates = |action: &ExerciseAction| {
            action
                .expect
                .iter()
                .flat_map(|expect| &expect.created)
                .any(|(of, count)| *count > 0 && is_resource(&of.kind, resource))
        };
        self.exercise.iter().position(acts_on).or_else(|| self.exercise.iter().position(creates))
    }

    /// Returns assertions that the watches resume. If a new process ran the entire exercise (`is_exercised`),
    /// it must also have reopened the watches of child resources.
    fn watches_resume(&self, within: Span, is_exercised: bool) -> impl Iterator<Item = Resumes> {
        let resources: BTreeSet<&String> = self.behaviours().flat_map(|seen| seen.watches.keys()).collect();
        resources.into_iter().map(move |resource| Resumes {
            matching: RequestMatch {
                verb: Some(AnyOf::One("watch".to_owned())),
                resource: Some(AnyOf::One(resource.clone())),
                ..RequestMatch::default()
            },
            within,
            count: self.behaviours().filter_map(|seen| Some(seen.watches.get(resource)?.count)).sum(),
            on_demand: self.is_watched_on_demand(resource)
                && !(is_exercised
                    && self.writes(resource)
                    && self
                        .behaviours()
                        .any(|seen| seen.watches.get(resource).is_some_and(|watched| watched.is_standing))),
        })
    }
}
