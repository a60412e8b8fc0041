//! Finds replicas and etcd members that are lost together.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::{
    cluster::{
        function::ClusterFunction::{self, *},
        membership::{Membership, findings},
        risk::RiskTrigger,
    },
    humanize,
};
use serde_json::Value;

use super::{
    Risks,
    facts::{Facts, key},
    risk,
};
use crate::kubernetes::objects::json::{items, text};

pub(super) fn check(facts: &Facts, risks: &mut Risks) {
    for service in &facts.dns_services {
        backends(facts, "the cluster's DNS", &service["metadata"], vec![Dns, NewNames], risks);
        if service["spec"]["publishNotReadyAddresses"] == true {
            let evidence =
                "The DNS Service has publishNotReadyAddresses, so it keeps using the pods of a lost node"
                    .to_owned();
            let nodes = facts.backends.get(&key(&service["metadata"])).into_iter().flatten();
            risks.add(risk(
                "stale-endpoints",
                RiskTrigger::NodeLoss(vec![Dns]),
                nodes,
                evidence,
                "Remove that field",
            ));
        }
    }
    for webhook in facts.webhooks.iter().filter(|webhook| webhook["failurePolicy"] != "Ignore") {
        admission_webhook(facts, webhook, risks);
    }
    for api in &facts.api_services {
        backends(
            facts,
            &format!("the aggregated API {}", text(&api["metadata"]["name"])),
            &api["spec"]["service"],
            Vec::new(),
            risks,
        );
    }
    for (component, function) in
        [("kube-apiserver", Api), ("kube-controller-manager", Controllers), ("kube-scheduler", Scheduler)]
    {
        if let [(node, _)] = &facts.flags(component)[..] {
            let evidence = format!("{component} runs only on {}", node.name);
            risks.add(risk(
                "single-node",
                RiskTrigger::ApiServerLoss(vec![function]),
                [&node.name],
                evidence,
                "Run it on every control plane node",
            ));
        }
    }
    etcd(facts, risks);
}

fn zone_of<'f>(facts: &'f Facts, node: &str) -> Option<&'f str> {
    facts.nodes.iter().find(|known| known.name == node)?.zone.as_deref()
}

fn has_zones(facts: &Facts) -> bool {
    facts.nodes.iter().filter_map(|node| node.zone.as_ref()).collect::<BTreeSet<_>>().len() > 1
}

/// Checks that the pods of a Service are on several nodes, and in several zones if the cluster has zones.
fn backends(facts: &Facts, what: &str, service: &Value, functions: Vec<ClusterFunction>, risks: &mut Risks) {
    let pods = facts.backends.get(&key(service)).map_or(&[][..], Vec::as_slice);
    let Some(first) = pods.first().filter(|node| !node.is_empty()) else { return };
    let (rule, place) = match zone_of(facts, first) {
        _ if pods.iter().all(|node| node == first) => ("single-node", format!("on {first}")),
        Some(zone) if has_zones(facts) && pods.iter().all(|node| zone_of(facts, node) == Some(zone)) => {
            ("single-zone", format!("in {zone}"))
        }
        _ => return,
    };
    let name = text(&service["name"]);
    let (evidence, fix) = match pods.len() {
        1 => (
            format!("The only ready pod of {what} runs {place} (Service {name})"),
            "Run at least two replicas, on different nodes",
        ),
        _ => (
            format!("All ready pods of {what} run {place} (Service {name})"),
            "Add topologySpreadConstraints, and restart the pods",
        ),
    };
    risks.add(risk(rule, RiskTrigger::NodeLoss(functions), pods, evidence, fix));
}

/// Checks a webhook that rejects requests while it is unreachable.
fn admission_webhook(facts: &Facts, webhook: &Value, risks: &mut Risks) {
    let resources: Vec<&str> =
        items(&webhook["rules"]).flat_map(|rule| items(&rule["resources"])).map(text).collect();
    let intercepts = |name: &str| {
        resources.iter().any(|resource| resource.starts_with('*') || resource.split('/').next() == Some(name))
    };
    let affected = [
        ("pods", NewPods),
        ("pods", Scheduler),
        ("services", ServiceRouting),
        ("deployments", Controllers),
        ("leases", Heartbeats),
        ("configmaps", Api),
    ];
    let functions: Vec<ClusterFunction> = affected
        .into_iter()
        .filter(|(resource, _)| intercepts(resource))
        .map(|(_, function)| function)
        .collect();
    let name = text(&webhook["name"]);
    let client = &webhook["clientConfig"];
    let host = super::servers::host_of(text(&client["url"])).unwrap_or_default();
    if let Some(node) = facts.nodes.iter().find(|node| node.name == host || host.parse() == Ok(node.address))
    {
        let evidence = format!(
            "The admission webhook {name} has failurePolicy Fail, and its URL points at {}",
            node.name
        );
        risks.add(risk(
            "single-node",
            RiskTrigger::NodeLoss(functions.clone()),
            [&node.name],
            evidence,
            "Use a Service with replicas on several nodes",
        ));
    }
    backends(facts, &format!("the mandatory admission webhook {name}"), &client["service"], functions, risks);
    let selects_all = ["namespaceSelector", "objectSelector"]
        .iter()
        .all(|field| webhook[field].as_object().is_none_or(|selector| selector.is_empty()));
    if selects_all
        && webhook["matchConditions"].is_null()
        && client["service"].is_object()
        && ["pods", "nodes", "leases"].into_iter().any(intercepts)
    {
        let evidence = format!(
            "The admission webhook {name} has failurePolicy Fail in all namespaces, so it can block the recovery of its own pods"
        );
        let nodes = facts.backends.get(&key(&client["service"])).into_iter().flatten();
        risks.add(risk(
            "webhook-deadlock",
            RiskTrigger::Boot,
            nodes,
            evidence,
            "Exclude its own namespace, kube-system and kube-node-lease with a namespaceSelector",
        ));
    }
}

fn etcd(facts: &Facts, risks: &mut Risks) {
    let trigger = || RiskTrigger::ApiServerLoss(vec![Api]);
    if !facts.members.is_empty() {
        let mismatches =
            findings(&Membership { members: facts.members.clone(), failure: None }, &facts.nodes);
        if !mismatches.is_empty() {
            let evidence = format!(
                "etcd's member list does not match the control plane nodes: {}",
                mismatches.join("; ")
            );
            risks.add(risk(
                "etcd-quorum",
                trigger(),
                facts.plane_names(),
                evidence,
                "Give each control plane node one voting member, and remove all others",
            ));
        }
    }
    let members: Vec<&str> = facts.flags("etcd").into_iter().map(|(node, _)| &*node.name).collect();
    if (1..3).contains(&members.len()) {
        let evidence =
            format!("etcd runs only on {}, so it loses its quorum with one node", humanize::list(&members));
        return risks.add(risk("etcd-quorum", trigger(), members, evidence, "Run three or five members"));
    }
    let mut by_zone: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for member in &members {
        by_zone.entry(zone_of(facts, member).unwrap_or_default()).or_default().push(member);
    }
    for (zone, nodes) in by_zone {
        if !zone.is_empty() && has_zones(facts) && nodes.len() * 2 >= members.len() {
            let evidence = format!(
                "{} of {} etcd members are in {zone}, so etcd loses its quorum with that zone",
                nodes.len(),
                members.len()
            );
            risks.add(risk(
                "single-zone",
                RiskTrigger::NodeLoss(vec![Api]),
                nodes,
                evidence,
                "Spread the members over three zones",
            ));
        }
    }
}
