use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::Conntrack,
    level: Level::Expected,
    source: "https://github.com/kubernetes/kubernetes/blob/master/pkg/proxy/conntrack/cleanup.go",
    statement: "No conntrack entry sends a UDP flow to an address that has left its Service.",
    case: "a conntrack entry of a UDP flow",
    exceptions: "Clusters without kube-proxy pods, if their conntrack table cannot be listed.",
    symptoms: &["stale-entry", "stale-without-endpoints"],
    reads: &[Resource::Service, Resource::EndpointSlice],
    requires: Requires::NodeAccess(&["udp"]),
    checks: &[Check::Converges(Convergence { within: 20, components: &[Process::KubeProxy], differences })],
    #[cfg(test)]
    control,
};

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    let slices = super::endpoints::by_service(cx, Resource::EndpointSlice, now);
    for (node, inspection) in cx.inspections_at(now) {
        if inspection.conntrack.is_none() && super::udp_flows::has_kube_proxy(cx) {
            let clients = cx.pods(now).filter(|pod| pod.node == node && super::udp_flows::is_client(pod));
            cases.extend(clients.map(|client| {
                client.unobserved(format!(
                    "recoup cannot list the conntrack table of {node}; install `conntrack` there"
                ))
            }));
        }
        for ConntrackEntry { service: address, backend } in inspection.conntrack.iter().flatten() {
            let Some(service) =
                cx.all::<Service>(Resource::Service, now).find(|one| one.cluster_ip == *address)
            else {
                continue;
            };
            let Some(slices) = slices.get(&(service.meta.namespace.as_str(), service.meta.name.as_str()))
            else {
                continue;
            };
            cases.push(slices[0].held());
            if !slices.iter().any(|slice| slice.ready.contains(backend) || slice.not_ready.contains(backend))
            {
                let is_empty = slices.iter().all(|slice| slice.ready.is_empty());
                let symptom = if is_empty { "stale-without-endpoints" } else { "stale-entry" };
                let message = format!("{node} still sends UDP packets to the removed endpoint {backend}");
                cases.push(Case {
                    node,
                    key: format!("{node} {backend}"),
                    ..slices[0].violated(symptom, message)
                });
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let conntrack = Some(vec![ConntrackEntry { service: "10.96.0.5".into(), backend: "10.1.0.1".into() }]);
    cluster.service().add(0, Resource::EndpointSlice, "slice", slice(&["10.1.0.1"]));
    cluster.patch(100, "slice", slice(if symptom == "stale-entry" { &["10.1.0.2"] } else { &[] }));
    let cleaned = if symptom.is_empty() { 105 } else { 200 };
    cluster
        .inspect(1..cleaned, NodeInspection { conntrack, ..Default::default() })
        .inspect(cleaned..400, Default::default());
}
