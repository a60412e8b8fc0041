//! Derives the main exercise from the samples. For each watched kind, it uses the first candidate actions
//! that the application reacts to.
//!
//! The first candidate creates and deletes a copy of the sample. If the copy has no children of its own, the exercise
//! deletes and recreates the original. If the copy is rejected or does not reach the original's state, the exercise
//! changes a field of the original and reverts it, or else recreates the original.

use std::{collections::BTreeSet, time::Duration};

use recoup_model::{
    actions::ApiAction,
    cluster::{
        digest::{Collection, Digest},
        json::{items, text},
    },
    faults::{ExerciseAction, Expectation, Step},
    yaml::slug,
};
use serde_json::Value;

use super::{
    Sample,
    exercise::{collection_of, rejected_request},
    failure_reason,
    requests::Requests,
};
use crate::{
    AppModel, ExperimentRun, Ownership, TestEnvironment,
    manifests::{Manifest, is_resource, without_group},
};

/// The maximum number of objects of built-in kinds to try if no custom resource yields an exercise.
const MAX_BUILT_IN: usize = 8;
/// How long the last attempt waits for a reaction. The operator's only worker may be busy with another object.
const SLOW_REACTION: Duration = Duration::from_secs(30);
/// Kinds that a sample may own although the operator does not watch them.
const COMMON_CHILDREN: [&str; 5] =
    ["deployments.apps", "statefulsets.apps", "services", "configmaps", "secrets"];
const WRITE_ONE: &str = "set `spec.exercise` in the Application file (`exercise: []` disables the exercise)";

/// Why no exercise can be derived from a sample.
enum Unusable {
    Ignored,
    Failed(String),
}

impl AppModel {
    /// Returns the samples of the kinds that the application watches or polls. If those are unknown, returns
    /// all custom resources.
    fn followed_samples(&self) -> Vec<Sample> {
        let custom = self
            .samples
            .iter()
            .filter(|sample| sample.is_custom && (self.follows_nothing() || self.follows(sample.resource())));
        let built_in =
            self.samples.iter().filter(|sample| !sample.is_custom && self.watches(sample.resource()));
        custom.chain(built_in.take(MAX_BUILT_IN)).cloned().collect()
    }

    /// Tries the samples, keeps the actions that the application reacts to, and returns their runs. `idle`
    /// holds the runs of the idle application.
    pub(super) async fn derive_exercise<L: TestEnvironment>(
        &mut self,
        idle: &[ExperimentRun],
        environment: &mut L,
    ) -> Result<Vec<ExperimentRun>, L::Error> {
        let samples = self.followed_samples();
        if self.ownership == Ownership::Foreign {
            self.proposal =
                samples.iter().filter(|sample| sample.is_custom).flat_map(Sample::copying).collect();
            return Ok(Vec::new());
        }
        let requests = Requests::of(idle);
        let watched =
            requests.all().filter(|exchange| exchange.is_open_watch() && !exchange.request.is_bookkeeping());
        let kinds: BTreeSet<String> = watched
            .map(|watch| collection_of(&watch.request).kind)
            .chain(COMMON_CHILDREN.map(str::to_owned))
            .collect();
        let mut runs: Vec<ExperimentRun> = Vec::new();
        let mut ignored: Vec<&Sample> = Vec::new();
        for sample in &samples {
            if !sample.is_custom && !runs.is_empty() {
                break;
            }
            let is_watched = sample.is_custom && self.follows(sample.resource());
            match self.try_sample(sample, &kinds, environment).await? {
                Ok(ran) => runs.push(ran),
                Err(Unusable::Failed(why)) if is_watched => self.mark_inconclusive(format!(
                    "no exercise could be derived from {}: without any fault, {why}; {WRITE_ONE}",
                    sample.object
                )),
                Err(Unusable::Ignored) if is_watched => ignored.push(sample),
                Err(_) => {}
            }
        }
        if runs.is_empty() {
            self.exercise = ignored
                .iter()
                .filter(|sample| self.admits(&sample.object))
                .flat_map(|sample| sample.copying())
                .collect();
            self.only_admits = !self.exercise.is_empty();
        }
        self.report_untested(&ignored);
        Ok(runs)
    }

    /// A watched kind without any reaction may have a dead controller, unless it only configures something else.
    fn report_untested(&mut self, ignored: &[&Sample]) {
        let is_server = self.exercise.is_empty() && self.served().next().is_some();
        for sample in ignored {
            if self.exercises(sample.resource()) {
                continue;
            }
            if is_server || (!self.exercise.is_empty() && self.is_referenced(sample)) {
                self.untested.push(format!(
                    "{} is treated as configuration, because the application does not react to it",
                    sample.object
                ));
            } else {
                self.mark_inconclusive(format!(
                    "the application watches {}, but changed no object in response to {}, \
                    so nothing shows that this controller works; add a stream, or {WRITE_ONE}",
                    sample.resource(),
                    sample.object
                ));
            }
        }
        let manifests = Manifest::all(&self.file.spec.setup);
        let defined = manifests
            .iter()
            .filter(|crd| crd.is("CustomResourceDefinition"))
            .map(|crd| without_group(&crd.object.name));
        let lacks_sample = |resource: &&str| {
            self.watches(resource)
                && !self.writes(resource)
                && self.samples.iter().all(|sample| sample.resource() != *resource)
        };
        let lacking: Vec<&str> = defined.filter(lacks_sample).collect();
        if !lacking.is_empty() {
            self.untested.push(format!(
                "these watched kinds have no sample, so their controllers are not tested: {}",
                lacking.join(", ")
            ));
        }
    }

    /// Whether another sample references `sample`, by name or with a field such as `serviceMonitorSelector`.
    fn is_referenced(&self, sample: &Sample) -> bool {
        let name = Value::from(sample.object.name.as_str()).to_string();
        let selector = format!("{}selector", sample.resource().trim_end_matches('s'));
        let mut specs = self
            .samples
            .iter()
            .filter(|other| other.object != sample.object)
            .map(|other| other.spec.to_string().to_lowercase());
        specs.any(|spec| spec.contains(&name) || spec.contains(&selector))
    }

    /// Adds the first candidate actions for `sample` that work to the exercise. `kinds` are the possible
    /// kinds of its children.
    async fn try_sample<L: TestEnvironment>(
        &mut self,
        sample: &Sample,
        kinds: &BTreeSet<String>,
        environment: &mut L,
    ) -> Result<Result<ExperimentRun, Unusable>, L::Error> {
        let children = owned_kinds(sample, kinds, environment).await;
        let mut ways = sample.ways();
        // Listing the children from the first run on shows whether the operator is still making progress.
        self.written.extend(children.iter().filter(|of| of.namespace.is_some()).cloned());
        let mut unusable: Option<Unusable> = None;
        let mut number: usize = 0;
        while let Some(actions) = ways.get(number).cloned() {
            number += 1;
            let ran = self.try_way(sample, &actions, number, environment).await?;
            if number == 1
                && let Some(kind) =
                    children.iter().map(|of| without_group(&of.kind)).find(|kind| !has_created(&ran, kind))
            {
                environment.say(&format!(
                    "the application created no {kind} for a copy of the sample, so the \
                    exercise will use the original"
                ));
                // Deleting the copy may also have deleted the original's children.
                environment.reinstall("a copy of a sample conflicted with the original");
                environment
                    .run(self.without_faults(
                        &format!("learn/{}-restored", sample.resource()),
                        vec![self.wait_for_startup()],
                    ))
                    .await?;
                ways[1..].rotate_right(1);
                continue;
            }
            match self.why_unusable(&ran, &actions) {
                Some(why) => drop(unusable.get_or_insert(why)),
                None => return Ok(Ok(self.adopt(actions, ran))),
            }
        }
        let unusable = unusable.unwrap_or(Unusable::Ignored);
        let should_react = sample.is_custom
            && self.follows(sample.resource())
            && !self.is_referenced(sample)
            && !self.admits(&sample.object);
        if matches!(unusable, Unusable::Ignored)
            && should_react
            && children.is_empty()
            && self.served().next().is_none()
        {
            let usual = std::mem::replace(&mut self.pause, SLOW_REACTION);
            let ran = self.try_way(sample, &ways[0], number + 1, environment).await?;
            if self.why_unusable(&ran, &ways[0]).is_none() {
                return Ok(Ok(self.adopt(sample.copying(), ran)));
            }
            self.pause = usual;
        }
        Ok(Err(unusable))
    }

    async fn try_way<L: TestEnvironment>(
        &self,
        sample: &Sample,
        actions: &[ExerciseAction],
        number: usize,
        environment: &mut L,
    ) -> Result<ExperimentRun, L::Error> {
        environment.say(&format!("testing whether the application reacts to {}", actions[0].title()));
        let id = slug(&format!("{} {} {number}", sample.resource(), sample.object.name));
        let mut plan = self.exercising(&format!("learn/{id}"), actions.to_vec());
        // It is not known yet what the operator writes, so its pods must show that it is making progress.
        if let (Some(Step::Exercise(exercise)), namespace @ Some(_)) =
            (plan.steps.first_mut(), sample.object.namespace.clone())
        {
            exercise.records.push(Collection { namespace, kind: "pods".to_owned() });
        }
        let ran = environment.run(plan).await?;
        if !ran.symptoms.is_empty() {
            environment.reinstall("an exercise failed");
        }
        Ok(ran)
    }

    fn adopt(&mut self, actions: Vec<ExerciseAction>, ran: ExperimentRun) -> ExperimentRun {
        self.written.extend(self.written_in(&ran));
        self.exercise.extend(actions);
        self.note_latency(&ran);
        ran
    }

    fn why_unusable(&self, ran: &ExperimentRun, actions: &[ExerciseAction]) -> Option<Unusable> {
        if let Some(why) = failure_reason(ran) {
            return Some(Unusable::Failed(why));
        }
        for ((listings, _), action) in ran.exercises().actions(1).zip(actions) {
            let Some(object) = action.patch.as_ref().map(|patch| &patch.object) else { continue };
            let goal = listings.first.get(object).map(Digest::goal).unwrap_or_default();
            let kept = Expectation { fields: [(object.clone(), goal)].into(), ..Expectation::default() };
            if let Some(difference) = kept.differences(listings).first() {
                return Some(Unusable::Failed(format!("after {}, {difference}", action.title())));
            }
        }
        if self.has_reacted(ran, actions) {
            return None;
        }
        Some(rejected_request(ran).map_or(Unusable::Ignored, Unusable::Failed))
    }
}

/// Returns the collections, among `kinds`, in which the custom resource `sample` owns an object.
async fn owned_kinds<L: TestEnvironment>(
    sample: &Sample,
    kinds: &BTreeSet<String>,
    environment: &mut L,
) -> Vec<Collection> {
    let is_sample = |owner: &Value| {
        owner["name"] == sample.object.name && is_resource(text(&owner["kind"]), sample.resource())
    };
    let mut owned: Vec<Collection> = Vec::new();
    for kind in kinds.iter().filter(|_| sample.is_custom) {
        let of = Collection { namespace: sample.object.namespace.clone(), kind: kind.clone() };
        let objects = environment.read(ApiAction::List { of: of.clone() }).await.unwrap_or_default().objects;
        if objects.iter().flat_map(|object| items(&object["metadata"]["ownerReferences"])).any(is_sample) {
            owned.push(of);
        }
    }
    // A StatefulSet may have created the PVCs, with an owner reference that the operator put in its template.
    owned.retain(|of| of.kind != "persistentvolumeclaims");
    owned
}

/// Whether the application has created an object of `resource`, with a `create` or an apply.
fn has_created(ran: &ExperimentRun, resource: &str) -> bool {
    Requests::of([ran])
        .all()
        .any(|exchange| exchange.status == Some(201) && exchange.request.resource == resource)
}
