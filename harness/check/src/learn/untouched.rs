//! Finds the objects that the application does not modify without faults. It must not modify them under
//! faults either.

use std::collections::BTreeSet;

use recoup_model::{
    actions::ApiAction,
    cluster::{
        digest::{Collection, Listing},
        objects::ObjectRef,
    },
    faults::{Difference, ExerciseAction, Step, Wait},
    record::event::Event,
    suite::{Assertion, Unchanged},
    time::Span,
};

use super::{Behaviour, RequestType, Stop, exercise::collection_of, requests::Requests, usable};
use crate::{AppModel, ExperimentRun, TestEnvironment, manifests::without_group};

/// The kinds that hold data and settings.
const STORES: [&str; 3] = ["secrets", "configmaps", "persistentvolumeclaims"];
/// The kinds whose objects come, go and change with the pods.
const EPHEMERAL_KINDS: [&str; 7] =
    ["pods", "jobs", "endpoints", "endpointslices", "nodes", "leases", "events"];

/// The listings of a run's assertion `unchanged`.
pub(super) fn listings(ran: &ExperimentRun) -> impl Iterator<Item = &Listing> {
    ran.records.iter().filter_map(|record| match &record.event {
        Event::ObjectsListed { objects, .. } => Some(objects),
        _ => None,
    })
}

impl AppModel {
    pub(crate) fn untouched_assertion(&self, within: Span) -> Option<Assertion> {
        Some(Assertion::Unchanged(Unchanged { within, ..self.untouched.clone()? }))
    }

    /// Selects the collections to compare: the [`STORES`] in the application's namespaces, and the kinds that
    /// the exercise or the application writes. Collections that recoup cannot list are skipped.
    pub(super) async fn choose_untouched<L: TestEnvironment>(&mut self, environment: &mut L) {
        let acted_on: Vec<ObjectRef> =
            self.exercise.iter().chain(&self.proposal).filter_map(ExerciseAction::object).collect();
        let mut expected: BTreeSet<Collection> =
            acted_on.iter().map(Collection::of).chain(self.written.clone()).collect();
        let mut namespaces: BTreeSet<String> =
            expected.iter().filter_map(|collection| collection.namespace.clone()).collect();
        namespaces.extend(self.workloads.iter().map(|(workload, _)| workload.pods.namespace.clone()));
        // A local process has no namespace.
        namespaces.remove("");
        for namespace in namespaces {
            expected.extend(
                STORES.map(|kind| Collection { namespace: Some(namespace.clone()), kind: kind.to_owned() }),
            );
        }
        // The children of a deleted sample are recreated, possibly under different names.
        if self.exercise.iter().any(|action| action.brought_back().is_some()) {
            expected.retain(|collection| !self.written.contains(collection));
        }
        let mut of = Vec::new();
        for collection in expected
            .into_iter()
            .filter(|collection| !EPHEMERAL_KINDS.contains(&without_group(&collection.kind)))
        {
            let listed = environment.read(ApiAction::List { of: collection.clone() }).await;
            if listed.is_some_and(|report| !report.objects.is_empty()) {
                of.push(collection);
            }
        }
        let except = BTreeSet::from_iter(acted_on).into_iter().collect();
        self.untouched = (!of.is_empty()).then_some(Unchanged { of, except, within: Span::default() });
    }

    /// Observes an application without an exercise until each periodic request has occurred once more.
    pub(super) async fn observe_untouched<L: TestEnvironment>(
        &self,
        environment: &mut L,
    ) -> Result<ExperimentRun, Stop<L::Error>> {
        let pauses =
            self.behaviours().flat_map(|seen| seen.regular.values()).map(|cadence| Span(cadence.pause));
        let wait = pauses.fold(Span::seconds(3), Span::max);
        usable(environment.run(self.without_faults("learn/objects", vec![Step::Wait(Wait(wait))])).await?)
    }

    /// Exempts the objects that the application writes periodically, and those that changed in runs without
    /// faults.
    pub(super) fn except_what_varies(&mut self, runs: &[ExperimentRun], requests: &Requests<'_>) {
        let mut varying = Vec::new();
        for write in
            requests.all().filter(|exchange| exchange.request.is_write() && !exchange.request.name.is_empty())
        {
            if self.behaviours().any(|seen: &Behaviour| seen.regular.contains_key(&RequestType::of(write))) {
                let Collection { namespace, kind } = collection_of(&write.request);
                varying.push(ObjectRef { namespace, kind, name: write.request.name.clone() });
            }
        }
        let expected = self.exercise.iter().flat_map(|action| &action.expect);
        varying.extend(expected.flat_map(|expect| expect.fields.keys()).cloned());
        self.except(varying);
        self.except_changes(runs);
    }

    /// Exempts the objects that differ between the listings of `runs`. Returns whether there were any.
    pub(super) fn except_changes(&mut self, runs: &[ExperimentRun]) -> bool {
        let Some(untouched) = &self.untouched else { return false };
        let all: Vec<&Listing> = runs.iter().flat_map(listings).collect();
        let differences: Vec<Difference> =
            all.windows(2).flat_map(|pair| untouched.differences(pair[0], pair[1])).collect();
        // Exempt the entire collection, because the next run would consume a different member of a pool.
        for difference in &differences {
            if let (Difference::Missing { object }, Some(untouched)) = (difference, &mut self.untouched)
                && self.written.contains(&Collection::of(object))
            {
                untouched.of.retain(|of| *of != Collection::of(object));
            }
        }
        self.untouched.take_if(|untouched| untouched.of.is_empty());
        let changed: Vec<ObjectRef> = differences.iter().filter_map(object_of).cloned().collect();
        let has_changed = !changed.is_empty();
        self.except(changed);
        has_changed
    }

    /// Lists the objects that are named after a copy and outlived it, such as the PVC of an additional
    /// replica. The next copy adopts them, so the application may change them.
    pub(crate) async fn leftovers<L: TestEnvironment>(&self, environment: &mut L) -> Vec<ObjectRef> {
        let copies: Vec<ObjectRef> = self
            .exercise
            .iter()
            .filter(|action| action.brought_back().is_none())
            .filter_map(ExerciseAction::created)
            .collect();
        let mut found: Vec<ObjectRef> = Vec::new();
        for of in self.untouched.iter().flat_map(|untouched| &untouched.of) {
            let listed =
                environment.read(ApiAction::List { of: of.clone() }).await.unwrap_or_default().objects;
            let names = listed.iter().filter_map(|object| object["metadata"]["name"].as_str());
            let of_copies = names.filter(|name| {
                copies.iter().any(|copy| copy.name.ends_with("-copy") && name.contains(&copy.name))
            });
            found.extend(of_copies.map(|name| ObjectRef {
                namespace: of.namespace.clone(),
                kind: of.kind.clone(),
                name: name.to_owned(),
            }));
        }
        found
    }

    pub(crate) fn except(&mut self, objects: Vec<ObjectRef>) {
        let Some(untouched) = &mut self.untouched else { return };
        for object in objects {
            if untouched.of.contains(&Collection::of(&object)) && !untouched.except.contains(&object) {
                untouched.except.push(object);
            }
        }
    }
}

/// Returns the object that `difference` concerns, unless it concerns a count.
pub(super) fn object_of(difference: &Difference) -> Option<&ObjectRef> {
    match difference {
        Difference::Count { .. } => None,
        Difference::NotDeleted { object, .. }
        | Difference::Missing { object }
        | Difference::Field { object, .. }
        | Difference::CreatedAgain { object } => Some(object),
    }
}
