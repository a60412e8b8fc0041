//! `exercise:` acts on objects as the application's users do, and waits for what follows.

use std::{collections::BTreeSet, time::Duration};

use futures::future::try_join_all;
use recoup_model::{
    actions::{ApiAction, Part, PatchKind},
    analysis::application::History,
    cluster::{
        digest::{Collection, Digest, Listing},
        objects::ObjectRef,
    },
    faults::{Creation, Exercise, ExerciseAction, Fault as _, Listings},
    record::event::Event,
    time::{Offset, Span},
};
use tokio::time::{Instant, sleep};

use super::put_in_place;
use crate::{context::Context, error::ExperimentError, perform::insist};

const PERIOD: Duration = Duration::from_millis(400);
/// An earlier step may have taken the API away, and an API server's restart has a back-off.
const API_LIMIT: Duration = Duration::from_secs(180);
/// An action is over when its objects have not changed for this long.
const QUIET: Duration = Duration::from_secs(5);
/// The same if they are as expected.
const QUIET_AS_EXPECTED: Duration = Duration::from_millis(1500);
/// Objects that change all the time never come to rest.
const RESTLESS: Duration = Duration::from_secs(20);
/// A kubelet reports within this time that a rule has killed a container.
const AFTER_HIT: Duration = Duration::from_secs(4);
/// The longest time that does not count because the application's pods are not ready.
const NOT_READY: Duration = Duration::from_secs(120);

struct Running<'a> {
    context: &'a Context,
    step: u32,
    within: Span,
    collections: BTreeSet<Collection>,
    application: History,
    last_hit: Offset,
    /// The number of records that `application` and `last_hit` are made from.
    read: usize,
}

pub(super) async fn run(context: &Context, step: u32, exercise: &Exercise) -> Result<(), ExperimentError> {
    context.begin_step(step, "exercise", &[], exercise.describe(""));
    let (within, collections) = (exercise.within, exercise.collections());
    let (application, last_hit) = Default::default();
    let mut running = Running { context, step, within, collections, application, last_hit, read: 0 };
    let first = running.list().await?;
    running.record(context.recorder.clock().now(), &Listing::new(), &first);
    let mut before = first.clone();
    for action in &exercise.actions {
        running.carry_out(action, &before).await?;
        let began = context.recorder.clock().now();
        let now = running.await_consequences(action, &first, &before).await?;
        running.record(began, &before, &now);
        if !action.differences(Listings { first: &first, before: &before, now: &now }).is_empty() {
            break;
        }
        before = now;
    }
    Ok(())
}

impl Running<'_> {
    async fn list(&self) -> Result<Listing, ExperimentError> {
        let each = self.collections.iter().map(async |of| {
            let listed =
                insist(&*self.context.cluster, &ApiAction::List { of: of.clone() }, API_LIMIT).await?;
            let digests = listed.objects.into_iter().map(|object| {
                let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
                (
                    ObjectRef { namespace: of.namespace.clone(), kind: of.kind.clone(), name },
                    Digest::of(&object),
                )
            });
            Ok::<_, ExperimentError>(digests.collect::<Vec<_>>())
        });
        Ok(try_join_all(each.collect::<Vec<_>>()).await?.into_iter().flatten().collect())
    }

    fn record(&self, began: Offset, before: &Listing, now: &Listing) {
        let mut changed = now.clone();
        changed.retain(|object, digest| before.get(object) != Some(digest));
        let gone = before.keys().filter(|object| !now.contains_key(object)).cloned().collect();
        self.context.recorder.record(Event::Exercised { step: self.step, began, changed, gone });
    }

    async fn carry_out(&self, action: &ExerciseAction, before: &Listing) -> Result<(), ExperimentError> {
        let Some(object) = action.object() else { return Ok(()) };
        let request = match (&action.patch, &action.delete) {
            (Some(patch), _) => {
                let (part, kind) = (Part::Whole, PatchKind::Merge);
                ApiAction::Patch { object, part, patch: patch.with.clone(), kind, dry_run: false }
            }
            (_, Some(_)) => {
                let uid = before.get(&object).map(|digest| digest.uid.clone()).unwrap_or_default();
                ApiAction::Delete { object, uid }
            }
            _ => return put_in_place(self.context, &Creation { object, action, within: self.within }).await,
        };
        insist(&*self.context.cluster, &request, self.within.0).await?;
        Ok(())
    }

    /// True if the application's pods are as before, and no rule has just hit one.
    fn is_application_at_rest(&mut self) -> bool {
        let recorder = &self.context.recorder;
        for record in recorder.experiment_from(self.read) {
            self.read += 1;
            self.application.push(&record);
            if matches!(record.event, Event::RuleHit(_)) {
                self.last_hit = record.at;
            }
        }
        let now = recorder.clock().now();
        self.application.is_at_rest(now) && now >= self.last_hit.plus(AFTER_HIT)
    }

    /// Lists the objects until they are at rest and as expected, or the time is over.
    async fn await_consequences(
        &mut self,
        action: &ExerciseAction,
        first: &Listing,
        before: &Listing,
    ) -> Result<Listing, ExperimentError> {
        let quiet = if action.expect.is_some() { QUIET_AS_EXPECTED } else { QUIET };
        let began = Instant::now();
        let (mut last, mut changed, mut unfit, mut looked) = (Listing::new(), began, began, began);
        let mut excused = Duration::ZERO;
        loop {
            sleep(PERIOD).await;
            let now = self.list().await?;
            let (listings, at) = (Listings { first, before, now: &now }, Instant::now());
            let is_at_rest = self.is_application_at_rest();
            if !is_at_rest {
                excused = NOT_READY.min(excused + (at - looked));
            }
            if now != last {
                changed = at;
            }
            let is_busy = action.expect.is_none() && listings.is_cleaning_up();
            if is_busy || !action.differences(listings).is_empty() {
                unfit = at;
            }
            let is_over =
                is_at_rest && at - unfit >= quiet && (at - changed >= quiet || at - unfit >= RESTLESS);
            if is_over || at - began >= self.within.0 + excused {
                return Ok(now);
            }
            (last, looked) = (now, at);
        }
    }
}
