//! Finds the pods on which functions depend, and where they run.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::{
    cluster::{
        forecast::Fate,
        function::ClusterFunction::{self, *},
        workloads::WorkloadClass,
    },
    humanize,
    time::Span,
};
use serde_json::Value;

use super::facts::{Facts, key};
use crate::kubernetes::{
    discovery::extensions::Extension,
    forecast::advice::against_one_place,
    objects::json::{items, text},
};

/// The pods of one workload or Service, and all that depends on them.
#[derive(Default)]
pub(super) struct Provider {
    /// The node of each ready pod.
    pub nodes: Vec<String>,
    titles: Vec<String>,
    pub functions: Vec<ClusterFunction>,
    /// The add-ons, aggregated APIs and webhooks that need the pods.
    pub objects: Vec<String>,
    /// Whether something other than changes to its own objects, or new volumes, needs the pods.
    is_essential: bool,
    supports_replicas: bool,
}

impl Provider {
    fn add(&mut self, title: Option<String>, functions: &[ClusterFunction], object: Option<String>) {
        self.titles.extend(title.filter(|title| !self.titles.contains(title)));
        for function in functions {
            self.functions.extend((!self.functions.contains(function)).then_some(function));
        }
        self.objects.extend(object);
    }

    /// Says that all pods of the provider `object` run in one `place`, and how to fix that.
    pub fn describe(&self, object: &str, place: &str) -> (String, &'static str) {
        let what: String = match &self.titles[..] {
            [first, _, _, ..] => format!("{first} and {} more", self.titles.len() - 1),
            titles => humanize::list(titles),
        };
        let evidence: String = match self.nodes.len() {
            1 => format!("The only ready pod of {what} runs {place} ({object})"),
            _ => format!("All ready pods of {what} run {place} ({object})"),
        };
        (evidence, against_one_place(self.nodes.len(), self.supports_replicas))
    }

    /// Says what waits without the pods, if the risk of losing them is [minor](recoup_model::cluster::risk::Risk::minor).
    pub fn minor_effect(&self, facts: &Facts, object: &str) -> Option<String> {
        let forecast =
            facts.forecasts.iter().find(|forecast| forecast.object == object && forecast.zone.is_none());
        let moves: Option<String> = match forecast.map(|forecast| forecast.fate) {
            Some(Fate::Moves(Span(time))) => {
                Some(format!(", and Kubernetes moves it after about {} min", (time.as_secs() + 30) / 60))
            }
            _ => None,
        };
        let waiting = [(Webhooks, "changes to its own objects"), (Volumes, "new volumes")];
        let waiting = waiting.iter().filter(|(function, _)| self.functions.contains(function));
        let waiting: String = humanize::list(waiting.map(|(_, what)| what));
        // As for any other workload, the outage of a single pod is not a failure in itself.
        let is_single: bool =
            facts.workloads.get(object).is_some_and(|workload| workload.class() == WorkloadClass::Single);
        match moves {
            _ if self.is_essential => None,
            Some(moves) if !waiting.is_empty() => Some(format!("Only {waiting} wait{moves}")),
            moves if waiting.is_empty() && (is_single || moves.is_some()) => {
                Some(format!("recoup knows of no function that needs it{}", moves.unwrap_or_default()))
            }
            _ => None,
        }
    }
}

/// The providers by object. A Service counts as the workload behind it, so that one cause has one entry.
pub(super) fn providers(facts: &Facts) -> BTreeMap<String, Provider> {
    let mut all: BTreeMap<String, Provider> = BTreeMap::new();
    let mut add =
        |service: &Value, title: String, functions: &[ClusterFunction], extension: Option<&Extension>| {
            let (namespace, name) = key(service);
            let Some(pods) =
                facts.backends.get(&key(service)).filter(|pods| pods.iter().any(|pod| !pod.node.is_empty()))
            else {
                return;
            };
            let owner = facts.workloads.iter().find(|(_, workload)| {
                workload.namespace == namespace
                    && pods.iter().all(|pod| workload.pods.iter().any(|own| own.name == pod.name))
            });
            let provider = all
                .entry(owner.map_or_else(|| format!("Service {namespace}/{name}"), |(name, _)| name.clone()))
                .or_default();
            provider.nodes = pods.iter().map(|pod| pod.node.clone()).collect();
            provider.add(Some(title), functions, extension.map(Extension::object));
            provider.is_essential |= extension.is_none_or(|extension| !extension.guards_only_own_objects());
            // The servers of DNS and of ingress traffic derive all their state from the API.
            provider.supports_replicas |=
                extension.is_none() || owner.is_some_and(|(_, workload)| workload.elects_leader);
        };
    for service in &facts.dns_services {
        add(&service["metadata"], "the cluster's DNS".to_owned(), &[Dns, NewNames, NewPods], None);
    }
    for service in &facts.ingress_services {
        add(&service["metadata"], "the ingress controller".to_owned(), &[Ingress], None);
    }
    for extension in &facts.extensions {
        add(extension.service(), extension.title(), &functions_of(extension), Some(extension));
    }
    for (object, workload) in &facts.workloads {
        if workload.is_per_node()
            || workload.ready().next().is_none()
            || !(workload.is_add_on || workload.is_provisioner)
        {
            continue;
        }
        let provider: &mut Provider = all.entry(object.clone()).or_default();
        provider.nodes = workload.ready().cloned().collect();
        provider.supports_replicas |= workload.elects_leader;
        if workload.is_provisioner {
            provider.add(Some("a storage provisioner".to_owned()), &[Volumes], None);
        }
        if workload.is_add_on {
            provider.add(
                provider.titles.is_empty().then(|| "an add-on".to_owned()),
                &[AddOns],
                Some(object.clone()),
            );
        }
    }
    all
}

/// Whether an admission webhook intercepts a resource of an API group.
pub(super) fn intercepts(webhook: &Value, group: &str, resource: &str) -> bool {
    items(&webhook["rules"]).any(|rule| {
        items(&rule["apiGroups"]).any(|pattern| pattern == "*" || pattern == group)
            && items(&rule["resources"])
                .any(|pattern| ["*", resource].contains(&text(pattern).split('/').next().unwrap_or_default()))
    })
}

/// The functions that fail while an extension is down.
pub(super) fn functions_of(extension: &Extension) -> Vec<ClusterFunction> {
    const INTERCEPTED: [(&str, &str, &[ClusterFunction]); 8] = [
        ("", "pods", &[NewPods, Scheduler]),
        ("", "services", &[ServiceRouting, NewNames]),
        ("apps", "deployments", &[Controllers]),
        ("coordination.k8s.io", "leases", &[Heartbeats]),
        ("", "configmaps", &[Api]),
        ("", "namespaces", &[NamespaceDeletion]),
        ("", "persistentvolumeclaims", &[Volumes]),
        ("certificates.k8s.io", "certificatesigningrequests", &[CertificateSigning]),
    ];
    match extension {
        // The namespace controller must list every kind.
        Extension::Api(_) => vec![AggregatedApis, NamespaceDeletion],
        Extension::Conversion(_) => vec![Webhooks],
        Extension::Admission(webhook) => {
            let blocked =
                INTERCEPTED.iter().filter(|(group, resource, _)| intercepts(webhook, group, resource));
            std::iter::once(Webhooks)
                .chain(blocked.flat_map(|(.., functions)| functions.iter().copied()))
                .collect()
        }
    }
}

pub(super) fn zone_of<'f>(facts: &'f Facts, node: &str) -> Option<&'f str> {
    facts.nodes.iter().find(|known| known.name == node)?.zone.as_deref()
}

pub(super) fn has_zones(facts: &Facts) -> bool {
    facts.nodes.iter().filter_map(|node| node.zone.as_ref()).collect::<BTreeSet<_>>().len() > 1
}
