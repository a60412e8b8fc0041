//! `exercise:` changes objects as the application's users would, and waits for the application to reconcile
//! them.

use std::{collections::BTreeSet, time::Duration};

use recoup_clusters::ClusterError;
use recoup_model::{
    actions::ApiAction,
    cluster::{
        digest::{Collection, Listing},
        objects::ObjectRef,
    },
    faults::{Difference, Exercise, ExerciseAction, Fault as _, Listings, Step},
    plan::ResolvedPlan,
    record::event::Event,
    time::Offset,
};

use tokio::time::sleep;

use super::acting::Actor;
use crate::{
    context::Context,
    error::ExperimentError,
    pace::Pace,
    perform::request_with_retries,
    probing::{
        following::RecordFollower,
        objects::{self, Source},
    },
};

/// The longest wait for objects that are as expected to become idle. Some objects never stop changing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum extension of an action's timeout for the time in which a fault keeps the application from
/// working.
const MAX_EXTENSION: Duration = Duration::from_secs(120);
/// How long to wait for a rule to match a request, which may arrive after the objects are as expected.
const LATE_REQUEST: Duration = Duration::from_secs(3);
/// The longest wait for a controller that keeps sending requests after its objects have stopped changing.
const FURTHER_WORK: Duration = Duration::from_secs(6);

struct Running<'a> {
    context: &'a Context,
    step: u32,
    exercise: &'a Exercise,
    collections: BTreeSet<Collection>,
    pace: Pace,
    following: RecordFollower,
    /// When the current action began, if it activated a proxy rule.
    rule_began: Option<Offset>,
    steps: &'a [Step],
}

pub(super) async fn run(
    context: &Context,
    plan: &ResolvedPlan,
    step: u32,
    exercise: &Exercise,
) -> Result<(), ExperimentError> {
    context.begin_step(step, "exercise", &[], exercise.describe(""));
    let mut running = Running {
        context,
        step,
        exercise,
        collections: exercise.collections(),
        pace: Pace::of(plan),
        following: RecordFollower::new(context, plan),
        rule_began: None,
        steps: &plan.steps,
    };
    let ended = running.act().await;
    context.proxy.end_exercise();
    ended
}

/// Returns the API server's message if an action failed because a webhook did not respond.
fn webhook_failure(error: &ExperimentError) -> Option<String> {
    let ExperimentError::Cluster(ClusterError::Api { failure, .. }) = error else { return None };
    (failure.status >= Some(500) && failure.message.contains("webhook")).then(|| failure.message.clone())
}

/// Whether an object was created or deleted, or has a new `spec`. A new status may be only a heartbeat.
fn has_progressed(before: &Listing, now: &Listing) -> bool {
    let is_spec = |(path, _): &(&String, &serde_json::Value)| path.starts_with(".spec");
    !before.keys().eq(now.keys())
        || before
            .values()
            .zip(now.values())
            .any(|(old, new)| !old.fields.iter().filter(is_spec).eq(new.fields.iter().filter(is_spec)))
}

/// Whether the workloads of a copy have fewer desired replicas than those of its original. Some operators add
/// members one by one.
fn lacks_replicas(action: &ExerciseAction, listings: Listings<'_>) -> bool {
    let replicas = |owner: &ObjectRef, objects: &Listing| -> Option<u64> {
        let uid = &objects.get(owner)?.uid;
        let children = objects.values().filter(|child| child.owners.contains(uid));
        children.filter_map(|child| child.fields.get(".spec.replicas")?.as_u64()).reduce(u64::saturating_add)
    };
    action.copy.as_ref().zip(action.created()).is_some_and(|(source, copy)| {
        let found = replicas(&copy, listings.now);
        // Do not wait for a copy that has no workload: it may conflict with its original and never get one.
        (found.is_some() || copy == source.of) && found < replicas(&source.of, listings.first)
    })
}

impl Running<'_> {
    fn now(&self) -> Offset {
        self.context.recorder.clock().now()
    }

    /// Runs the actions in order. Stops after the first action whose expectation is not met.
    async fn act(&mut self) -> Result<(), ExperimentError> {
        let first = self.list(Source::List).await?;
        self.record(self.now(), &Listing::new(), &first);
        let mut before = first.clone();
        let actions = self.following.judge().exercises().resolved(self.step, self.exercise);
        let mut actor = Actor::new(self.context, self.exercise.within);
        for (number, action) in (1..).zip(&actions) {
            let began = self.now();
            self.rule_began = self.context.proxy.begin_action(number).then_some(began);
            // The stale view shows the state just before a patch, or just after a create or a delete.
            if action.patch.is_some() {
                self.note_view(number).await?;
            }
            if let Err(error) = actor.carry_out(action, &first, &before).await {
                let why = webhook_failure(&error).ok_or(error)?;
                self.context.recorder.record(Event::ActionBlocked { step: self.step, began, why });
                break;
            }
            if action.patch.is_none() {
                self.note_view(number).await?;
            }
            let began = self.now();
            let now = self.await_consequences(action, &first, &before).await?;
            self.record(began, &before, &now);
            if !action.differences(Listings { first: &first, before: &before, now: &now }).is_empty() {
                break;
            }
            before = now;
        }
        Ok(())
    }

    async fn list(&mut self, source: Source) -> Result<Listing, ExperimentError> {
        let pods = self.following.judge().application().pod_names();
        objects::list(self.context, &self.collections, &pods, &self.exercise.actions, source).await
    }

    fn record(&self, began: Offset, before: &Listing, now: &Listing) {
        let mut changed = now.clone();
        changed.retain(|object, digest| before.get(object) != Some(digest));
        let gone = before.keys().filter(|object| !now.contains_key(object)).cloned().collect();
        self.context.recorder.record(Event::Exercised { step: self.step, began, changed, gone });
    }

    /// Passes the current resourceVersion to the proxy, if this action activates a rule that serves stale
    /// lists.
    async fn note_view(&mut self, action: u32) -> Result<(), ExperimentError> {
        let needs_view = |step: &Step| matches!(step, Step::Requests(rule) if rule.view.is_some() && rule.matching.from_action == Some(action));
        if self.steps.iter().any(needs_view) {
            let response =
                request_with_retries(&*self.context.cluster, &ApiAction::Revision, self.exercise.within.0)
                    .await?;
            self.context.proxy.set_view(action, response.revision);
        }
        Ok(())
    }

    /// Watches the objects until they are idle and as expected, or the action times out.
    async fn await_consequences(
        &mut self,
        action: &ExerciseAction,
        first: &Listing,
        before: &Listing,
    ) -> Result<Listing, ExperimentError> {
        let within = self.exercise.within;

        let began = self.now();
        let mut last = Listing::new();
        let mut last_look = began;
        let mut last_change = began;
        let mut last_unsettled = began;
        let mut last_progress = began;
        let mut extension = Duration::ZERO;
        let mut source = Source::Watch;
        loop {
            // Poll less often the longer nothing changes.
            if source == Source::Watch {
                sleep((last_look.since(last_change) / 8).clamp(self.pace.period, Duration::from_millis(500)))
                    .await;
            }
            let objects = self.list(source).await?;
            let listings = Listings { first, before, now: &objects };
            let now = self.now();
            let judge = self.following.judge();
            let is_hindered = judge.is_hindered(now);
            if is_hindered {
                extension = MAX_EXTENSION.min(extension + now.since(last_look));
            }
            let awaits_match = self.rule_began.is_some_and(|at| !judge.has_matched_since(at))
                && now.since(last_unsettled) < LATE_REQUEST;
            let is_settled = !is_hindered && !awaits_match && !judge.awaits_reaction(now);
            let differences = action.differences(listings);
            if objects != last {
                last_change = now;
            }
            let is_learning = action.expect.is_none() && self.pace.max_timeouts > 1;
            let is_progress = is_learning && has_progressed(&last, &objects);
            if is_progress {
                last_progress = now;
            }
            if is_progress
                || (is_learning && lacks_replicas(action, listings))
                || action.is_under_way(listings)
                || !differences.is_empty()
            {
                last_unsettled = now;
            }
            let quiet = self.pace.quiet_after(action, listings);
            // Wait for the controller to finish. Otherwise, the next action would overlap a reconciliation in
            // some runs only.
            let is_sending_requests =
                judge.is_sending_requests(now) && now.since(last_change) < quiet + FURTHER_WORK;
            let is_calm = now.since(last_change) >= quiet && !is_sending_requests;
            let is_done =
                now.since(last_unsettled) >= quiet && (is_calm || now.since(last_unsettled) >= IDLE_TIMEOUT);
            let may_be_lateness = differences.iter().all(Difference::may_be_lateness);

            let is_late = now.since(last_progress).max(now.since(began) / self.pace.max_timeouts)
                >= within.0 + extension
                && !(may_be_lateness && judge.contention_explains_wait(began, now, within));
            // Stop early only if all differences are permanent, because every remaining difference is
            // reported as a symptom.
            let is_final = !differences.is_empty() && differences.iter().all(Difference::is_final);
            let is_over = is_late || is_final || (is_settled && is_done);
            if is_over && source == Source::List {
                return Ok(objects);
            }
            // A watch may lag behind the action, so a list confirms the state that is judged.
            source = if is_over { Source::List } else { Source::Watch };
            last = objects;
            last_look = now;
        }
    }
}
