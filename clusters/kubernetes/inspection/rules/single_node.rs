//! Something that the cluster needs runs on only one node.

use recoup_model::cluster::risk::SINGLE_NODE;

use super::prelude::*;
use crate::kubernetes::inspection::{
    host::host_of,
    placement::{functions_of, providers},
};

pub(super) const RULE: RiskRule = RiskRule {
    name: SINGLE_NODE,
    example: "All pods of DNS, an add-on, an aggregated API or a mandatory webhook share a node, or the cluster has one control plane node.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = of_pods(facts);
    if let [only] = facts.plane_names()[..] {
        let evidence = format!("{only} is the only control plane node");
        let trigger = RiskTrigger::NodeLoss(vec![ClusterFunction::Api]);
        found.retain(|finding| !finding.is_on(only));
        found.insert(
            0,
            Finding::new("control plane", trigger, [only], evidence, "Run three control plane nodes"),
        );
    }
    found
}

fn of_pods(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for (object, provider) in providers(facts) {
        if let Some(node) =
            provider.nodes.first().filter(|first| provider.nodes.iter().all(|node| node == *first))
        {
            let (evidence, fix) = provider.describe(&object, &format!("on {node}"));
            let trigger = RiskTrigger::NodeLoss(provider.functions.clone());
            let effect: Option<String> = provider.minor_effect(facts, &object);
            found.push(
                Finding::new(object, trigger, [node], evidence, fix).affects(provider.objects).minor(effect),
            );
        }
    }
    for (extension, webhook) in facts.admission_webhooks() {
        let host: String = host_of(text(&webhook["clientConfig"]["url"])).unwrap_or_default();
        if let Some(node) =
            facts.nodes.iter().find(|node| node.name == host || host.parse() == Ok(node.address))
        {
            let evidence = format!(
                "The admission webhook {} has failurePolicy Fail, and its URL points at {}",
                text(&webhook["name"]),
                node.name
            );
            let (trigger, fix) = (
                RiskTrigger::NodeLoss(functions_of(extension)),
                "Check whether its server can run on several nodes, behind a Service",
            );
            found.push(
                Finding::new(extension.object(), trigger, [&node.name], evidence, fix)
                    .affects(vec![extension.object()]),
            );
        }
    }
    for component in ["kube-apiserver", "kube-controller-manager", "kube-scheduler"] {
        if let [(node, _)] = &facts.flags(component)[..] {
            let evidence = format!("{component} runs only on {}", node.name);
            let trigger = RiskTrigger::ApiServerLoss(ClusterFunction::provided_by(component).to_vec());
            found.push(Finding::new(
                component,
                trigger,
                [&node.name],
                evidence,
                "Run it on every control plane node",
            ));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;
    use crate::kubernetes::{
        discovery::{
            extensions::Extension,
            workloads::{example, group},
        },
        inspection::find_risks,
    };
    use recoup_model::{
        cluster::{
            forecast::{Fate, Forecast},
            function::ClusterFunction::*,
        },
        time::Span,
    };
    use serde_json::json;

    #[test]
    fn the_replicas_of_dns_must_not_share_a_node() {
        for (nodes, expected) in [(["cp1", "cp2"], ""), (["cp2", "cp2"], "single-node cp2")] {
            let mut facts = cluster("", "");
            facts.dns_services = vec![json!({"metadata": add_service(&mut facts, "kube-dns", &nodes)})];
            assert_eq!(risks(&facts), expected);
        }
    }

    #[test]
    fn an_add_on_and_the_api_that_it_serves_are_one_risk() {
        let mut facts = cluster("", "");
        facts.workloads = example(&["kube-system ReplicaSet usage-abc cp2", "shop ReplicaSet web-abc cp1"]);
        let service = add_service(&mut facts, "usage", &["cp2"]);
        facts.extensions =
            vec![Extension::Api(json!({"metadata": {"name": "v1.usage"}, "spec": {"service": service}}))];
        let [risk] = &find_risks(&facts)[..] else { panic!("{}", risks(&facts)) };
        assert_eq!(risk.object, "Deployment kube-system/usage");
        assert_eq!(risk.predicted(), [AggregatedApis, NamespaceDeletion, AddOns]);
        assert_eq!(risk.affects, ["APIService v1.usage", "Deployment kube-system/usage"]);
    }

    #[test]
    fn a_webhook_breaks_only_the_functions_of_its_api_groups() {
        let predicted = |group| {
            find_risks(&with_webhook(group, "*/*", json!({"a": 1}), &["cp3"]))[0].predicted().to_vec()
        };
        assert_eq!(predicted("cert-manager.io"), [Webhooks]);
        assert_eq!(predicted("apps"), [Webhooks, Controllers]);
    }

    #[test]
    fn a_risk_is_minor_if_only_custom_resources_wait_and_the_pod_moves() {
        let moves = Fate::Moves(Span::seconds(355));
        for (group, fate, expected) in [
            ("metallb.io", moves, true),
            ("gateway.networking.k8s.io", moves, true),
            ("metallb.io", Fate::UntilReturn, false),
            ("networking.k8s.io", moves, false),
            ("batch", moves, false),
            ("*", moves, false),
        ] {
            let mut facts = with_webhook(group, "*/*", json!({"a": 1}), &["cp3"]);
            let object = find_risks(&facts)[0].object.clone();
            let (cause, fix) = Default::default();
            facts.forecasts = vec![Forecast { object, fate, nodes: Vec::new(), zone: None, cause, fix }];
            assert_eq!(find_risks(&facts)[0].minor, expected, "{group} {fate:?}");
        }
    }

    #[test]
    fn an_add_on_gets_the_advice_to_add_a_replica_only_if_it_elects_a_leader() {
        for (flag, expected) in
            [("--port=1", "Check"), ("--leader-elect=false", "Check"), ("--leader-elect", "Run two")]
        {
            let pod = json!({
                "metadata": {"namespace": "kube-system", "name": "a", "ownerReferences": [{"kind": "ReplicaSet", "name": "a", "controller": true}]},
                "spec": {"nodeName": "cp2", "containers": [{"args": [flag]}]},
                "status": {"conditions": [{"type": "Ready", "status": "True"}]},
            });
            let mut facts = cluster("", "");
            facts.workloads = group([&serde_json::from_value(pod).unwrap()]);
            let [risk] = &find_risks(&facts)[..] else { panic!("{}", risks(&facts)) };
            assert!(risk.minor && risk.fix.starts_with(expected), "{flag}: {risk}");
        }
    }

    #[test]
    fn a_single_control_plane_node_or_scheduler_is_one_risk() {
        assert_eq!(risks(&cluster_with(&["@@ process kube-scheduler\n100"])), "single-node cp1");
        let mut facts = cluster("", "");
        facts.nodes.truncate(1);
        facts.workloads = example(&["kube-system ReplicaSet a-abc cp1", "kube-system ReplicaSet b-abc w1"]);
        assert_eq!(risks(&facts), "single-node cp1, single-node w1");
    }
}
