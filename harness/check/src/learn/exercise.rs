//! Finds an exercise to which the application reacts, and learns what follows from it.

use std::collections::BTreeSet;

use recoup_model::{
    cluster::{
        digest::{Collection, Digest},
        objects::ObjectRef,
        request::ApiRequest,
    },
    faults::{Exercise, ExerciseAction, Expectation, Listings, Step},
    plan::Plan,
    suite::yaml::slug,
    time::Span,
};

use super::{
    Control, Sample, Stop, Writes,
    expectations::{Disagreement, common, is_of_controller},
    objection,
    requests::Requests,
    usable,
};
use crate::{
    Knowledge, Lab, Ownership, Ran,
    manifests::{Manifest, needs_webhook, without_group},
};

/// The garbage collector learns of a new kind only after half a minute.
const ACTION_LIMIT: Span = Span::seconds(75);
/// An action of a variation may rightly leave its object unready, and then takes all of this time while it is learned.
const VARIATION_LIMIT: Span = Span::seconds(15);
/// The most kinds in a derived exercise. Each adds two actions to every trial.
const MOST_KINDS: usize = 3;
/// The most objects that are tried for it.
const MOST_SAMPLES: usize = 8;
/// The most runs for two in a row that are as expected.
const MOST_CONTROLS: usize = 5;
const WRITE_ONE: &str = "write an `exercise` into the Application file, or `exercise: []` for none";

/// The objects that a request is about.
pub(super) fn collection_of(request: &ApiRequest) -> Collection {
    Collection {
        namespace: Some(request.namespace.clone()).filter(|name| !name.is_empty()),
        kind: format!("{}.{}", request.resource, request.group).trim_end_matches('.').to_owned(),
    }
}

/// Why a sample gives no exercise.
enum Unfit {
    Ignored,
    Failed(String),
}

impl Knowledge {
    /// A run of these actions without faults.
    pub(crate) fn exercising(&self, id: &str, actions: Vec<ExerciseAction>) -> Plan {
        let records = self.written.iter().cloned().collect();
        let is_open_ended = self.variation.is_some() && actions.iter().any(|action| action.expect.is_none());
        let limit = if is_open_ended { VARIATION_LIMIT } else { ACTION_LIMIT };
        let within = Span(limit.0 + self.slowness());
        self.without_faults(id, vec![Step::Exercise(Exercise { actions, within, records })])
    }

    /// The id of a run in which its exercise is learned.
    pub(super) fn learning_id(&self, name: &str) -> String {
        match &self.variation {
            Some(variation) => format!("learn/{}-{name}", variation.name),
            None => format!("learn/{name}"),
        }
    }

    /// True if a workload watches or polls that resource.
    pub(super) fn follows(&self, resource: &str) -> bool {
        self.behaviours().any(|seen| seen.follows(resource))
    }

    /// True if no workload was seen to watch or to poll.
    pub(super) fn follows_nothing(&self) -> bool {
        self.behaviours().all(|seen| seen.follows_nothing())
    }

    /// The samples of the kinds that it watches or polls. If that is not known, all custom resources.
    fn followed_samples(&self) -> Vec<Sample> {
        let is_unknown = self.follows_nothing();
        let is_followed = |sample: &&Sample| {
            let resource = without_group(&sample.object.kind);
            if sample.is_custom { is_unknown || self.follows(resource) } else { self.watches(resource) }
        };
        self.samples.iter().filter(is_followed).take(MOST_SAMPLES).cloned().collect()
    }

    /// Tries the samples, and keeps the actions to which it reacts. Returns their runs.
    pub(super) async fn derive_exercise<L: Lab>(&mut self, lab: &mut L) -> Result<Vec<Ran>, L::Error> {
        let samples = self.followed_samples();
        if self.ownership == Ownership::Foreign {
            self.proposal = samples
                .iter()
                .filter(|sample| sample.is_custom)
                .take(MOST_KINDS)
                .flat_map(Sample::copying)
                .collect();
            return Ok(Vec::new());
        }
        let mut runs = Vec::new();
        let mut ignored = Vec::new();
        for sample in &samples {
            if runs.len() >= if sample.is_custom { MOST_KINDS } else { 1 } {
                break;
            }
            let is_watched = sample.is_custom && self.follows(without_group(&sample.object.kind));
            match self.try_sample(sample, &mut runs, lab).await? {
                Some(Unfit::Failed(why)) if is_watched => {
                    self.doubt(format!(
                        "{} gives no exercise, because without any fault, {why}; {WRITE_ONE}",
                        sample.object
                    ));
                }
                Some(Unfit::Ignored) if is_watched => ignored.push(sample),
                _ => {}
            }
        }
        if runs.is_empty() {
            let admitted: Vec<&Sample> =
                ignored.iter().copied().filter(|sample| self.admits(&sample.object)).collect();
            self.exercise = admitted.into_iter().take(MOST_KINDS).flat_map(Sample::copying).collect();
            self.only_admits = !self.exercise.is_empty();
        }
        if self.exercise.is_empty() && !ignored.is_empty() && self.served().next().is_none() {
            let ignored: Vec<String> = ignored.iter().map(|sample| sample.object.to_string()).collect();
            self.doubt(format!("it changes no object in reaction to {}, so nothing shows that it works; add a stream, or {WRITE_ONE}", ignored.join(" or ")));
        }
        Ok(runs)
    }

    /// True if the creation of such an object needs one of its webhooks.
    fn admits(&self, object: &ObjectRef) -> bool {
        needs_webhook(&object.kind, &Manifest::all(&self.file.spec.setup))
    }

    /// Adds the first way to exercise a sample that works.
    async fn try_sample<L: Lab>(
        &mut self,
        sample: &Sample,
        runs: &mut Vec<Ran>,
        lab: &mut L,
    ) -> Result<Option<Unfit>, L::Error> {
        let mut unfit = None;
        for (number, actions) in (1..).zip(sample.ways()) {
            lab.say(&format!("trying whether it reacts to {}", actions[0].title()));
            let id = slug(&format!("{} {} {number}", without_group(&sample.object.kind), sample.object.name));
            let ran = lab.run(self.exercising(&format!("learn/{id}"), actions.clone())).await?;
            let Some(why) = self.unfitness(&ran, &actions) else {
                self.written.extend(self.written_in(&ran));
                self.exercise.extend(actions);
                runs.push(ran);
                return Ok(None);
            };
            if !ran.harms.is_empty() {
                lab.reinstall("an exercise has failed");
            }
            unfit.get_or_insert(why);
        }
        Ok(unfit)
    }

    /// Runs the file's exercise once.
    pub(super) async fn try_written_exercise<L: Lab>(&mut self, lab: &mut L) -> Result<Ran, Stop<L::Error>> {
        lab.say("trying whether it reacts to the exercise");
        let ran = usable(lab.run(self.exercising("learn/exercise", self.exercise.clone())).await?)?;
        let has_reacted = self.has_reacted(&ran, &self.exercise);
        self.only_admits = !has_reacted
            && refused_request(&ran).is_none()
            && self.exercise.iter().filter_map(ExerciseAction::created).any(|object| self.admits(&object));
        if !has_reacted && !self.only_admits {
            self.doubt("it changes no object in reaction to the exercise, which therefore tests nothing; act on a kind that it watches".to_owned());
        }
        self.written = self.written_in(&ran);
        Ok(ran)
    }

    fn unfitness(&self, ran: &Ran, actions: &[ExerciseAction]) -> Option<Unfit> {
        if let Some(why) = objection(ran) {
            return Some(Unfit::Failed(why));
        }
        for ((listings, _), action) in ran.exercises().actions(1).zip(actions) {
            let Some(object) = action.patch.as_ref().map(|patch| &patch.object) else { continue };
            let goal = listings.first.get(object).map(Digest::goal).unwrap_or_default();
            let kept = Expectation { fields: [(object.clone(), goal)].into(), ..Expectation::default() };
            if let Some(difference) = kept.differences(listings).first() {
                return Some(Unfit::Failed(format!("after {}, {difference}", action.title())));
            }
        }
        if self.has_reacted(ran, actions) {
            return None;
        }
        Some(refused_request(ran).map_or(Unfit::Ignored, Unfit::Failed))
    }

    /// The collections in which it has written because of an action.
    pub(super) fn written_in(&self, ran: &Ran) -> BTreeSet<Collection> {
        let requests = Requests::of([ran]);
        let reactions =
            self.workloads.iter().flat_map(|(workload, seen)| seen.reactions(workload, &requests));
        reactions
            .map(|(_, exchange)| &exchange.request)
            .filter(|request| request.is_write())
            .map(collection_of)
            .collect()
    }

    /// True if it has written, or a custom resource has got another status or a finalizer.
    fn has_reacted(&self, ran: &Ran, actions: &[ExerciseAction]) -> bool {
        let is_built_in = |action: &ExerciseAction| {
            action.copy.as_ref().is_some_and(|copy| {
                self.samples.iter().any(|sample| sample.object == copy.of && !sample.is_custom)
            })
        };
        !self.written_in(ran).is_empty()
            || ran
                .exercises()
                .actions(1)
                .zip(actions)
                .any(|((listings, _), action)| !is_built_in(action) && is_handled(action, listings))
    }

    /// Runs the exercise twice to learn what follows from it, and then until that has held twice. Returns these runs, of
    /// which the caller may have the first.
    pub(super) async fn learn_consequences<L: Lab>(
        &mut self,
        mut runs: Vec<Ran>,
        lab: &mut L,
    ) -> Result<Vec<Ran>, Stop<L::Error>> {
        for number in runs.len() + 1..=2 {
            let id = self.learning_id(&format!("objects-{number}"));
            let ran = lab.run(self.exercising(&id, self.exercise.clone())).await?;
            if let Some(why) = objection(&ran) {
                return Err(Stop::Problem(disagreement(&why)));
            }
            if self.doubts.is_empty() && !self.only_admits && !self.has_reacted(&ran, &self.exercise) {
                return Err(Stop::Problem(disagreement("it did not react to the exercise")));
            }
            runs.push(ran);
        }
        self.expect_what_recurs([&runs[0], &runs[1]])
            .map_err(|why| Stop::Problem(disagreement(&why.to_string())))?;
        let mut held: Vec<Ran> = Vec::new();
        for number in 1..=MOST_CONTROLS {
            let id = self.learning_id(&format!("control-{number}"));
            let ran = lab.run(self.exercising(&id, self.exercise.clone())).await?;
            match self.compare_exercise(&ran) {
                Control::Holds => held.push(ran),
                Control::Varies => runs.append(&mut held),
                Control::Fails(why) => return Err(Stop::Problem(disagreement(&why))),
            }
            if let [first, second] = &held[..] {
                self.note_pace([first, second]);
                runs.append(&mut held);
                self.usual_writes = runs.iter().map(|ran| Writes::of(ran, self)).collect();
                return Ok(runs);
            }
        }
        Err(Stop::Problem(disagreement("its objects were different each time")))
    }

    /// An action whose file says what it expects keeps that.
    fn expect_what_recurs(&mut self, runs: [&Ran; 2]) -> Result<(), Disagreement> {
        let requests = Requests::of(runs);
        let mut varying = requests.pods();
        varying.extend(
            self.behaviours()
                .flat_map(|seen| seen.regular.keys())
                .filter(|kind| kind.is_write() && !kind.name.is_empty())
                .map(|kind| kind.name.as_str()),
        );
        let exercise = Exercise {
            actions: self.exercise.clone(),
            within: ACTION_LIMIT,
            records: self.written.iter().cloned().collect(),
        };
        let [first, second] = runs.map(Ran::exercises);
        let mut learned = Vec::new();
        for (action, ((first, _), (second, _))) in
            exercise.actions.iter().zip(first.actions(1).zip(second.actions(1)))
        {
            learned.push(match &action.expect {
                Some(written) => written.clone(),
                None => common(action, &exercise, [first, second], &varying)?,
            });
        }
        for (action, expectation) in self.exercise.iter_mut().zip(learned) {
            action.expect = Some(expectation);
        }
        Ok(())
    }

    /// Notes the requests and the times of two runs at the pace of the trials.
    fn note_pace(&mut self, runs: [&Ran; 2]) {
        let requests = runs.map(|ran| Requests::of([ran]));
        for (workload, seen) in &mut self.workloads {
            seen.note_exercised(workload, requests.each_ref());
        }
        for ran in runs {
            for (_, stage) in ran.exercises().actions(1) {
                self.reaction = self.reaction.max(stage.ended.since(stage.began));
            }
        }
    }
}

/// The first request that the API server has refused as forbidden or invalid, in words.
fn refused_request(ran: &Ran) -> Option<String> {
    let requests = Requests::of([ran]);
    let mut work = requests.all().filter(|exchange| !exchange.request.is_bookkeeping());
    let refused = work.find(|exchange| matches!(exchange.status, Some(400 | 403 | 422)))?;
    Some(format!("its `{}` gets {}", refused.request, refused.status?))
}

/// The words for an application that has worked without faults, and at another time has not.
pub(super) fn disagreement(why: &str) -> String {
    format!("runs without faults disagree on whether it works: in one of them, {why}")
}

/// True if the action's object has got another status or other finalizers.
fn is_handled(action: &ExerciseAction, listings: Listings<'_>) -> bool {
    let Some(object) = action.object() else { return false };
    let before = listings.before.get(&object);
    let mut fields = listings.now.get(&object).into_iter().flat_map(|digest| &digest.fields);
    fields.any(|(path, value)| {
        is_of_controller(path) && before.and_then(|old| old.fields.get(path)) != Some(value)
    })
}
