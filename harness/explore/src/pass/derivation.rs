//! Derives the trials of a component from the requests that it has sent without a fault.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use recoup_model::{cluster::request::ApiRequest, history::Resource, plan::batch::Reference};

use super::{
    definition::{Component, SharedFault, recreated_resources},
    trial::{
        LearnedRequest,
        RequestFaultType::{self, Conflict, Crash, Delay, Errors, LostResponse},
        Trial, TrialFault,
    },
};
use crate::scenario::canary_of;

/// Later occurrences of a request mostly repeat the same code path for another pod.
const MOST_OCCURRENCES: usize = 3;

/// The occurrences of requests that all runs of a reference have.
fn requests_of(reference: &Reference) -> Vec<LearnedRequest> {
    let kinds: BTreeMap<String, &ApiRequest> =
        reference.requests.iter().flatten().map(|request| (request.kind(), request)).collect();
    // The deletion of a namespace lists and deletes every kind.
    let has_objects = |request: &ApiRequest| {
        let groups = reference.installed.iter().flat_map(|summary| summary.0.keys());
        !["list", "deletecollection"].contains(&request.verb.as_str())
            || groups
                .filter_map(|group| Resource::of_name(group))
                .any(|resource| resource.names().2 == request.resource)
    };
    let mut all: Vec<LearnedRequest> = Vec::new();
    for (kind, request) in
        kinds.into_iter().filter(|(_, request)| !request.is_bookkeeping() && has_objects(request))
    {
        let counts =
            reference.requests.iter().map(|run| run.iter().filter(|other| other.kind() == kind).count());
        let cluster_scoped = reference
            .requests
            .iter()
            .flatten()
            .filter(|other| other.kind() == kind && other.namespace.is_empty());
        let names: BTreeSet<String> = cluster_scoped.map(|other| other.name.clone()).collect();
        let occurrences = 1..=counts.min().unwrap_or_default().min(MOST_OCCURRENCES);
        all.extend(occurrences.map(|nth| LearnedRequest {
            request: request.clone(),
            names: names.clone(),
            nth,
        }));
    }
    all
}

/// Whether nearly every change of a canary leads to the request.
fn is_routine(request: &ApiRequest) -> bool {
    !request.is_write()
        || request.subresource == "status"
        || (request.verb == "update" && request.resource.starts_with("endpoint"))
}

/// The trials for the changes that have a reference.
pub(super) fn trials(
    component: &'static Component,
    references: &BTreeMap<Vec<String>, Arc<Reference>>,
) -> Vec<Trial> {
    let mut all: Vec<Trial> = Vec::new();
    let mut classes: BTreeSet<(String, RequestFaultType, String, usize)> = BTreeSet::new();
    for changes in references.keys() {
        let mut add = |fault: TrialFault| all.push(Trial { component, changes: changes.clone(), fault });
        let is_pair = changes.len() > 1;
        if !is_pair {
            // The other components have too few informers for one to hide the damage of another.
            if component.name == "kube-controller-manager" && !recreated_resources(changes).is_empty() {
                add(TrialFault::Shared(SharedFault::MissedRecreation));
            }
            [SharedFault::BrokenWatches, SharedFault::Down, SharedFault::RestartWithoutApi]
                .into_iter()
                .map(TrialFault::Shared)
                .for_each(&mut add);
        }
        for learned in references.get(&changes[..1]).into_iter().flat_map(|reference| requests_of(reference))
        {
            let LearnedRequest { request, nth, .. } = &learned;
            let fault_types: &[RequestFaultType] = match (is_pair, request.is_write()) {
                (true, true) if *nth == 1 => &[Delay],
                (true, _) => &[],
                (false, true) if request.verb == "update" => &[Errors, Conflict, LostResponse, Crash],
                (false, true) => &[Errors, LostResponse, Crash],
                (false, false) => &[Errors],
            };
            for fault_type in fault_types.iter().copied() {
                // Only the first occurrence of a request is distinct for each change, and a routine request only for errors
                // and delays. The other trials run once for each canary.
                let is_distinct = *nth == 1 && (!is_routine(request) || matches!(fault_type, Errors | Delay));
                let scope = if is_distinct { changes.join(" ") } else { canary_of(&changes[0]).to_owned() };
                if classes.insert((scope, fault_type, request.kind(), *nth)) {
                    add(TrialFault::Request(fault_type, learned.clone().into()));
                }
            }
        }
    }
    all
}
