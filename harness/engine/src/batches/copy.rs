//! One copy of a canary: its namespace, its installation and its removal.

use std::{cell::Cell, sync::Arc, time::Duration};

use recoup_clusters::Poll;
use recoup_model::{
    actions::ApiAction,
    cluster::objects::ObjectRef,
    history::{ObjectState, Resource, Summary},
    state::{
        canaries::{Canary, NAMESPACES, Operation},
        placement::Placement,
    },
    time::Span,
};
use tokio::{sync::SemaphorePermit, time::Instant};

use super::{
    router::{Slot, namespace_of, outlives_trials},
    testbed::{Testbed, is_per_copy},
};
use crate::{
    canaries::{
        Canaries, Inspector,
        install::{label_node, namespace},
        operations,
    },
    context::Context,
    error::ExperimentError,
    perform::request_with_retries,
    sync::lock,
};

pub(super) const PERIOD: Duration = Duration::from_millis(250);
const TIMEOUT: Duration = Duration::from_secs(40);

pub(super) struct CanaryCopy<'t> {
    pub testbed: &'t Testbed,
    pub context: Context,
    pub placement: Placement,
    pub slot: u16,
    activity: Cell<Option<SemaphorePermit<'t>>>,
    _existence: Option<SemaphorePermit<'t>>,
}

impl<'t> CanaryCopy<'t> {
    /// Waits until the cluster has room for another active copy, and takes a namespace.
    pub async fn reserve(testbed: &'t Testbed) -> Result<CanaryCopy<'t>, ExperimentError> {
        let existence = testbed.copies.acquire().await.ok();
        let activity = testbed.activity.acquire().await.ok();
        let slot = lock(&testbed.router).take_slot();
        let slot = slot.ok_or_else(|| {
            ExperimentError::Canaries("earlier trials have left no namespace clean".to_owned())
        })?;
        let placement = Placement { namespace: namespace_of(slot), ..testbed.placement.clone() };
        let context = testbed.context.detached(
            Canaries { placement: placement.clone(), inspector: Inspector::new(&[]) },
            Arc::new(|_| ()),
        );
        Ok(CanaryCopy { testbed, context, placement, slot, activity: activity.into(), _existence: existence })
    }

    pub fn with_slot<T>(&self, access: impl FnOnce(&mut Slot) -> T) -> T {
        access(lock(&self.testbed.router).slot(self.slot))
    }

    /// The current objects, under their real names.
    pub fn objects(&self) -> Vec<ObjectState> {
        self.with_slot(|slot| slot.objects.values().map(|(state, _)| state.clone()).collect())
    }

    pub fn summary(&self) -> Summary {
        self.with_slot(|slot| Summary::of(slot.objects.values().map(|(_, member)| member)))
    }

    /// For how long no object has changed, counted from `since` at the earliest.
    pub fn idle_time(&self, since: Instant) -> Duration {
        self.with_slot(|slot| slot.changed).unwrap_or(since).max(since).elapsed()
    }

    /// Waits until the copy may use CPU time.
    pub async fn activate(&self) {
        let permit = match self.activity.take() {
            None => self.testbed.activity.acquire().await.ok(),
            held => held,
        };
        self.activity.set(permit);
    }

    /// Lets another copy become active. Idle objects alone are no reason for this, because the cluster may be overloaded.
    pub fn deactivate(&self) {
        self.activity.set(None);
    }

    /// Creates the objects, and begins their history.
    pub async fn install(&self, canary: &Canary) -> Result<(), ExperimentError> {
        let Self { context, placement, testbed, .. } = self;
        lock(&testbed.router).connect(self.slot, &context.recorder);
        let mut manifests = Vec::from_iter(self.objects().is_empty().then(|| namespace(NAMESPACES[0])));
        if canary.manifests().any(|manifest| manifest["metadata"]["namespace"] == NAMESPACES[1]) {
            manifests.push(namespace(NAMESPACES[1]));
        }
        manifests.extend(canary.cluster_objects.iter().filter(|manifest| is_per_copy(manifest)).cloned());
        for manifest in manifests.iter().map(|manifest| placement.substitute_in(manifest)) {
            let creation = ApiAction::Create {
                object: ObjectRef::of_manifest(&manifest, None),
                manifest,
                within: Span(TIMEOUT),
            };
            request_with_retries(&*context.cluster, &creation, TIMEOUT).await?;
        }
        // Admission rejects pods until the namespace has its ServiceAccount.
        let poll = Poll::new(PERIOD, TIMEOUT);
        while self.objects().iter().all(|object| object.resource != Resource::ServiceAccount)
            && poll.again().await
        {}
        label_node(context, canary, placement).await?;
        operations::run(context, &testbed.plan, &canary.install).await
    }

    /// Empties the namespace for another trial, which takes far fewer requests than deleting the namespace. A damaged
    /// namespace is not reused, because a controller may remember its objects by name.
    pub async fn remove(self, canary: &Canary, is_damaged: bool) -> Result<(), ExperimentError> {
        self.with_slot(|slot| slot.recorder = None);
        if canary.install.iter().any(Operation::needs_node_access) {
            operations::run(&self.context, &self.testbed.plan, &[Operation::StaticPod(None)]).await?;
        }
        let poll = Poll::new(PERIOD * 2, TIMEOUT);
        loop {
            let mut remaining = self.objects();
            remaining.retain(|object| !outlives_trials(object));
            if remaining.is_empty() {
                self.with_slot(|slot| slot.is_taken = is_damaged);
                return Ok(());
            }
            let has_owner = |object: &ObjectState| {
                object.owners.iter().any(|owner| remaining.iter().any(|other| other.uid == owner.uid))
            };
            for state in remaining.iter().filter(|object| object.deletion.is_none() && !has_owner(object)) {
                let namespace = state.resource.is_namespaced().then(|| state.namespace.clone());
                let object =
                    ObjectRef { namespace, kind: state.resource.qualified_kind(), name: state.name.clone() };
                request_with_retries(
                    &*self.context.cluster,
                    &ApiAction::Delete { object, uid: state.uid.clone() },
                    TIMEOUT,
                )
                .await?;
            }

            if !poll.again().await {
                return Ok(());
            }
        }
    }
}
