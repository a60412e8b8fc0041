//! `exercise:` acts on objects as the application's users do, and waits for what follows.

use std::{collections::BTreeSet, time::Duration};

use recoup_clusters::ClusterError;
use recoup_model::{
    actions::ApiAction,
    cluster::digest::{Collection, Listing},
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
    perform::request_with_retries,
    probing::{
        following::Following,
        objects::{self, Source},
    },
};

/// Objects that change all the time never come to rest.
const RESTLESS: Duration = Duration::from_secs(20);
/// The longest time that does not count because the application cannot work.
const HINDERED: Duration = Duration::from_secs(120);
/// The request that a rule waits for may come after the objects are as expected.
const LATE_REQUEST: Duration = Duration::from_secs(3);
/// The longest wait for a controller that goes on with requests after its objects have come to rest.
const FURTHER_WORK: Duration = Duration::from_secs(6);

/// Controllers pause for up to about this long in the middle of their work, without any sign in their objects.
const PAUSE: Duration = Duration::from_secs(12);

/// How closely an exercise follows its objects.
struct Pace {
    period: Duration,
    /// An action is over when its objects have not changed for this long.
    quiet: Duration,
    /// The same if they are as expected.
    quiet_as_expected: Duration,
    /// The same if they are wrong in a way that no delay explains. The application may still mend that.
    quiet_and_wrong: Duration,
}

impl Pace {
    fn quiet_after(&self, action: &ExerciseAction, listings: Listings<'_>) -> Duration {
        if action.expect.is_some() {
            return self.quiet_as_expected;
        }
        let mut gone = listings.before.keys().filter(|object| !listings.now.contains_key(object));
        let may_be_replacing = action.patch.is_some() && gone.any(|object| object.kind != "pods");
        if may_be_replacing { self.quiet.max(PAUSE) } else { self.quiet }
    }

    fn of(plan: &ResolvedPlan) -> Pace {
        // Objects that are to go look like surplus ones for as long as their deletion fails.
        let failing = plan.steps.iter().filter_map(|step| match step {
            Step::Requests(rule) if rule.answer.is_some() && rule.matching.from_action.is_some() => {
                rule.duration
            }
            _ => None,
        });
        match plan.screening {
            Some(screening) => Pace {
                period: Duration::from_millis(120),
                quiet: screening.quiet.0,
                quiet_as_expected: if screening.lingers { PAUSE } else { Duration::from_millis(250) },
                quiet_and_wrong: Duration::from_secs(5) + failing.max().unwrap_or_default().0 * 2,
            },
            None => Pace {
                period: Duration::from_millis(400),
                quiet: Duration::from_secs(5),
                quiet_as_expected: Duration::from_millis(1500),
                quiet_and_wrong: Duration::MAX,
            },
        }
    }
}

struct Running<'a> {
    context: &'a Context,
    step: u32,
    exercise: &'a Exercise,
    collections: BTreeSet<Collection>,
    pace: Pace,
    following: Following,
    /// When the current action began, if a rule began with it.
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
        following: Following::new(context, plan),
        rule_began: None,
        steps: &plan.steps,
    };
    let ended = running.act().await;
    context.proxy.end_exercise();
    ended
}

/// The API server's words if it has failed an action because a webhook did not answer.
fn webhook_failure(error: &ExperimentError) -> Option<String> {
    let ExperimentError::Cluster(ClusterError::Api { failure, .. }) = error else { return None };
    (failure.status >= Some(500) && failure.message.contains("webhook")).then(|| failure.message.clone())
}

impl Running<'_> {
    fn now(&self) -> Offset {
        self.context.recorder.clock().now()
    }

    /// Carries out the actions, up to the first whose expectation is not met.
    async fn act(&mut self) -> Result<(), ExperimentError> {
        let first = self.list(Source::List).await?;
        self.record(self.now(), &Listing::new(), &first);
        let mut before = first.clone();
        let mut actor = Actor::new(self.context, self.exercise.within);
        for (number, action) in (1..).zip(&self.exercise.actions) {
            let began = self.now();
            self.rule_began = self.context.proxy.begin_action(number).then_some(began);
            // The view of a change is the former state, and that of a creation or a deletion its first moment.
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

    /// Tells the proxy the revision of this moment, if a rule with an older view has begun with the action.
    async fn note_view(&mut self, action: u32) -> Result<(), ExperimentError> {
        let needs_view = |step: &Step| matches!(step, Step::Requests(rule) if rule.view.is_some() && rule.matching.from_action == Some(action));
        if self.steps.iter().any(needs_view) {
            let answer =
                request_with_retries(&*self.context.cluster, &ApiAction::Revision, self.exercise.within.0)
                    .await?;
            self.context.proxy.set_view(action, answer.revision);
        }
        Ok(())
    }

    /// Watches the objects until they are idle and as expected, or the time is over.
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
        let mut last_unfit = began;
        let mut excused = Duration::ZERO;
        let mut source = Source::Watch;
        loop {
            // The longer nothing happens, the less a moment matters.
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
                excused = HINDERED.min(excused + now.since(last_look));
            }
            let awaits_hit = self.rule_began.is_some_and(|at| !judge.has_hit_since(at))
                && now.since(last_unfit) < LATE_REQUEST;
            let is_at_rest = !is_hindered && !awaits_hit && !judge.awaits_reaction(now);
            let differences = action.differences(listings);
            if objects != last {
                last_change = now;
            }
            if action.is_under_way(listings) || !differences.is_empty() {
                last_unfit = now;
            }
            let quiet = self.pace.quiet_after(action, listings);
            // Otherwise the next action would fall into a reconciliation at one time, and not at another.
            let is_at_work = judge.is_at_work(now) && now.since(last_change) < quiet + FURTHER_WORK;
            let is_calm = now.since(last_change) >= quiet && !is_at_work;
            let is_done = now.since(last_unfit) >= quiet && (is_calm || now.since(last_unfit) >= RESTLESS);
            let may_be_lateness = differences.iter().all(Difference::may_be_lateness);
            let is_wrong = !may_be_lateness && now.since(last_change) >= self.pace.quiet_and_wrong;
            let is_late = now.since(began) >= within.0 + excused
                && !(may_be_lateness && judge.excuses_wait(began, now, within));
            // Every difference is reported as a harm, so the others get their time.
            let is_final = !differences.is_empty() && differences.iter().all(Difference::is_final);
            let is_over = is_late || is_final || (is_at_rest && (is_done || is_wrong));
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
