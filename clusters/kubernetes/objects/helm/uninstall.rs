//! Uninstalls a release that recoup installed, including what Helm leaves behind: hooks, retained objects and
//! PVCs.
//!
//! The release's Secret proves that recoup installed the release. The Secret is deleted last, so an
//! interrupted uninstall can be repeated.

use std::{cmp::Reverse, collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use kube::api::ListParams;
use recoup_model::{
    actions::{MARK, Release},
    cluster::{
        objects::{ObjectRef, is_name},
        observation::Failure,
    },
    faults::{hook_events, is_custom, rank},
};
use serde_json::Value;

use super::command::{failed, has_name};
use crate::kubernetes::{
    client::api::REQUEST_TIMEOUT,
    objects::{
        actions::{GONE_LIMIT, created, unless_missing},
        api::{ObjectApi, rejection},
        states::{label, name},
    },
};

/// Time limit of a delete hook.
const HOOK_LIMIT: Duration = Duration::from_secs(60);

impl ObjectApi {
    pub(in super::super) async fn uninstall(
        &self,
        release: &Release,
        mark: &str,
        noted: &[ObjectRef],
        with_hooks: bool,
    ) -> Result<bool, Failure> {
        if !Release::is_name(&release.name) || !is_name(&release.namespace) {
            return Err(rejection(
                400,
                "the undo entry has an invalid Helm release name, so recoup did not write it; remove the \
                 entry",
            ));
        }
        let revisions = self.revisions(release).await?;
        let marked = revisions.iter().filter(|revision| label(revision, MARK) == Some(mark));
        let Some(since) = marked.filter_map(|revision| Some(revision.creation_timestamp.as_ref()?.0)).min()
        else {
            return Ok(false);
        };
        // Charts may generate random names, so Helm's record is more accurate than the undo entry. If Helm
        // fails, the error is logged below.
        let (manifests, hooks) =
            tokio::join!(self.recorded(release, "manifest"), self.recorded(release, "hooks"));
        let manifests = manifests.unwrap_or_default();
        let hooks = hooks.unwrap_or_default();
        let mut objects = self.objects_of(release, &manifests).await?;
        objects.extend(noted.iter().cloned());
        let before = self.remaining(release, &objects, since).await?;
        // A second `helm uninstall` would delete the record.
        if !revisions.iter().any(|revision| label(revision, "status") == Some("uninstalled")) {
            // Helm would delete a controller together with the custom resources that it must finalize. Delete
            // the custom resources first, unless a pre-delete hook handles them.
            let has_hook =
                with_hooks && hooks.iter().flat_map(hook_events).any(|event| event == "pre-delete");
            for (object, now) in before.iter().filter(|(_, now)| !has_hook && is_custom(now)) {
                self.remove_found(object, now, true).await?;
            }
            if let Err(failure) = self.run_uninstall(release, &hooks, with_hooks).await {
                tracing::error!(
                    "Helm could not uninstall {release}, so recoup deletes its objects directly: {}",
                    failure.message
                );
            }
        }
        objects.extend(self.objects_of(release, &hooks).await?);
        // Delete the PVCs first, because they block the deletion of their PersistentVolumes.
        for set in before.iter().map(|(_, now)| now).chain(&manifests) {
            let namespace = set["metadata"]["namespace"].as_str().unwrap_or(&release.namespace);
            objects.extend(self.delete_pvcs(set, namespace, since).await?);
        }
        for (object, now) in self.remaining(release, &objects, since).await? {
            self.remove_found(&object, &now, true).await?;
        }
        self.await_gone(&Vec::from_iter(
            objects.into_iter().filter(|one| one.kind == "PersistentVolumeClaim"),
        ))
        .await?;
        for revision in &revisions {
            let record = ObjectRef::namespaced(&release.namespace, "Secret", name(revision));
            self.delete(&record, revision.uid.as_deref().unwrap_or_default(), false).await?;
        }
        Ok(true)
    }

    async fn run_uninstall(
        &self,
        release: &Release,
        hooks: &[Value],
        with_hooks: bool,
    ) -> Result<(), Failure> {
        let is_run =
            |hook: &&Value| with_hooks && hook_events(hook).iter().any(|event| event.ends_with("-delete"));
        let hooks = Vec::from_iter(hooks.iter().filter(is_run).cloned());
        let hooks = Vec::from_iter(self.objects_of(release, &hooks).await?);
        let timeout = format!("--timeout={}s", HOOK_LIMIT.as_secs());
        let no_hooks = format!("--no-hooks={}", !with_hooks);
        // With foreground deletion, a workload disappears only after its pods.
        let words = ["uninstall", "--keep-history", "--cascade=foreground", &timeout, &no_hooks];
        let last = ["--".to_owned(), release.name.clone()];
        tokio::select! {
            ended = self.helm(release, &words, &last, GONE_LIMIT) => ended.map(drop),
            why = self.stuck_hook(&hooks) => Err(failed(why)),
        }
    }

    /// Returns references to the objects of `manifests`. Kinds that the cluster does not serve are skipped.
    async fn objects_of(
        &self,
        release: &Release,
        manifests: &[Value],
    ) -> Result<BTreeSet<ObjectRef>, Failure> {
        let mut objects = BTreeSet::new();
        for manifest in manifests {
            let kind = ObjectRef::of_manifest(manifest, None).kind;
            let Some(resource) = unless_missing(self.resource(&kind, None, REQUEST_TIMEOUT).await)? else {
                continue;
            };
            let object = ObjectRef::of_manifest(manifest, resource.namespaced.then_some(&*release.namespace));
            if has_name(manifest) {
                objects.insert(object);
                continue;
            }
            let api = self.of(&object, None, REQUEST_TIMEOUT).await?;
            let listed =
                unless_missing(self.list_metadata(&api, ListParams::default(), REQUEST_TIMEOUT).await)?;
            let prefix = manifest["metadata"]["generateName"].as_str();
            let generated = listed.into_iter().flatten().filter(|one| one.generate_name.as_deref() == prefix);
            objects.extend(generated.map(|one| ObjectRef { name: name(&one).to_owned(), ..object.clone() }));
        }
        Ok(objects)
    }

    /// Returns the `objects` that still exist and that the release created, in deletion order.
    async fn remaining(
        &self,
        release: &Release,
        objects: &BTreeSet<ObjectRef>,
        since: Timestamp,
    ) -> Result<Vec<(ObjectRef, Value)>, Failure> {
        let is_ours = |now: &Value| {
            (release.owns(now) || !hook_events(now).is_empty()) && created(now).is_some_and(|at| at >= since)
        };
        let mut remaining = Vec::new();
        for object in objects {
            remaining.extend(self.read(object).await?.filter(is_ours).map(|now| (object.clone(), now)));
        }
        remaining.sort_by_key(|(_, now)| Reverse(rank(now)));
        Ok(remaining)
    }
}
