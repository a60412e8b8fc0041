//! Finds the workloads and custom resources that make up the application under test.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use recoup_model::{
    actions::MARK,
    cluster::{
        application::Scope,
        json::items,
        objects::{ObjectRef, PodSelector},
        observation::Failure,
    },
};

use super::owners::{
    Reader, WORKLOADS, config_sources_of, is_custom, is_of_release, part_of, reference, unless_forbidden,
};
use crate::kubernetes::{
    client::api::REQUEST_TIMEOUT,
    objects::{
        actions::unless_missing,
        states::{name, typed},
        status::condition,
    },
    watches::Watches,
    workload::names::NAMESPACE,
};

/// The parts of an application.
#[derive(Debug, Default)]
pub struct Members {
    /// The controllers that own pods, and the pods that have no controller.
    pub with_pods: BTreeSet<ObjectRef>,
    /// Custom resources that have a `Ready` condition.
    pub with_condition: BTreeSet<ObjectRef>,
}

impl Members {
    /// Finds the parts of the application:
    ///
    /// - the workloads, pods and custom resources in `scope`,
    /// - the workloads behind the Services in `scope`,
    /// - the workloads that use the ConfigMaps and Secrets in `scope`,
    /// - the workloads that the custom resources and Helm releases in `scope` own, and
    /// - the workloads in the namespaces that recoup created for the application.
    pub async fn find(reader: &mut Reader<'_>, scope: &Scope) -> Result<Members, Failure> {
        let mut members = Members::default();
        let mut pods = Vec::new();
        let mut custom = BTreeSet::new();
        let mut settings = BTreeSet::new();
        for named in &scope.objects {
            if named.namespace.as_deref() == Some(NAMESPACE) {
                continue;
            }
            let Some(object) = reader.canonical(named).await? else { continue };
            match &*object.kind {
                "Service" => pods.extend(behind_service(reader, &object).await?),
                "Pod" => pods.extend(reader.get(&object).await?.and_then(|pod| typed(&pod))),
                "ConfigMap" | "Secret" => settings.extend([object]),
                "Namespace" => {
                    let found = unless_forbidden(reader.get(&object).await)?.unwrap_or_default();
                    if found["metadata"]["labels"][MARK].is_string() {
                        pods.extend(reader.pods_in(&object.name).await?);
                    }
                }
                kind if kind == "Job.batch" || WORKLOADS.contains(&kind) => {
                    members.with_pods.extend([object])
                }
                kind if is_custom(kind) => {
                    let found = unless_forbidden(reader.get(&object).await)?.unwrap_or_default();
                    members.with_condition.extend(condition(&found, "Ready").map(|_| object.clone()));
                    custom.insert(object);
                }
                _ => {}
            }
        }
        for namespace in BTreeSet::from_iter(settings.iter().filter_map(|one| one.namespace.as_ref())) {
            let there = unless_forbidden(reader.pods_in(namespace).await)?;
            pods.extend(
                there
                    .into_iter()
                    .filter(|pod| config_sources_of(pod).iter().any(|one| settings.contains(one))),
            );
        }
        for selector in &scope.pods {
            pods.extend(
                unless_missing(reader.api.pods(selector, REQUEST_TIMEOUT).await)?.unwrap_or_default(),
            );
        }
        members.with_pods.extend(pods.iter().map(part_of));
        let mut namespaces: BTreeSet<&String> =
            custom.iter().filter_map(|one| one.namespace.as_ref()).collect();
        namespaces.extend(scope.releases.iter().map(|(namespace, _)| namespace));
        for namespace in namespaces {
            let there: BTreeSet<ObjectRef> = reader.pods_in(namespace).await?.iter().map(part_of).collect();
            for part in &there - &members.with_pods {
                let lineage = reader.lineage_of(&part).await?;
                if lineage.iter().any(|one| custom.contains(&reference(one)) || is_of_release(one, scope)) {
                    members.with_pods.insert(part);
                }
            }
        }
        members.with_pods.retain(|part| part.namespace.as_deref() != Some(NAMESPACE));
        members.with_condition = &members.with_condition - &members.with_pods;
        Ok(members)
    }

    /// The namespaces of the application's pods.
    pub fn namespaces(&self) -> BTreeSet<&str> {
        self.with_pods.iter().filter_map(|part| part.namespace.as_deref()).collect()
    }

    /// Returns the application's current pods. Uses the cache of `watches` if the cache is up to date.
    pub async fn pods(&self, reader: &Reader<'_>, watches: Option<&Watches>) -> Result<Vec<Pod>, Failure> {
        let mut all = Vec::new();
        for namespace in self.namespaces() {
            match watches.and_then(|watches| watches.cached_pods(namespace)) {
                Some(cached) => all.extend(cached),
                None => all.extend(reader.pods_in(namespace).await?),
            }
        }
        all.retain(|pod| self.with_pods.contains(&part_of(pod)));
        Ok(all)
    }
}

/// Returns the pods that a Service selects. For a Service without a selector, returns the pods in its
/// EndpointSlices.
async fn behind_service(reader: &mut Reader<'_>, service: &ObjectRef) -> Result<Vec<Pod>, Failure> {
    let (Some(found), Some(namespace)) = (reader.get(service).await?, service.namespace.clone()) else {
        return Ok(Vec::new());
    };
    if let Ok(labels @ Some(_)) = serde_json::from_value(found["spec"]["selector"].clone()) {
        return reader
            .api
            .pods(&PodSelector { namespace, labels, ..PodSelector::default() }, REQUEST_TIMEOUT)
            .await;
    }
    let mut slices =
        unless_forbidden(reader.api.list_kind("EndpointSlice.discovery.k8s.io", Some(&namespace)).await)?;
    slices.retain(|one| one["metadata"]["labels"]["kubernetes.io/service-name"] == *service.name);
    let mut pods = reader.pods_in(&namespace).await?;
    let endpoints = || slices.iter().flat_map(|slice| items(&slice["endpoints"]));
    pods.retain(|pod| endpoints().any(|one| one["targetRef"]["name"] == name(&pod.metadata)));
    Ok(pods)
}
