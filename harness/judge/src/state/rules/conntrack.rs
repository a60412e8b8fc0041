use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::Conntrack,
    level: Level::Expected,
    source: "https://github.com/kubernetes/kubernetes/blob/master/pkg/proxy/conntrack/cleanup.go",
    statement: "No conntrack entry sends a UDP flow to an address that has left its Service.",
    exceptions: "Nodes on which conntrack entries cannot be listed.",
    symptoms: &["stale-entry", "stale-without-endpoints"],
    reads: &[Resource::Service, Resource::EndpointSlice],
    requires: Requires::NodeAccess,
    checks: &[Check::Converges(Convergence { within: 20, components: &[Process::KubeProxy], differences })],
    #[cfg(test)]
    control,
};

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    let slices = super::endpoints::by_service(cx, Resource::EndpointSlice, now);
    for (node, inspection) in cx.inspections_at(now) {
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
            if !slices.iter().any(|slice| slice.ready.contains(backend) || slice.not_ready.contains(backend))
            {
                let is_empty = slices.iter().all(|slice| slice.ready.is_empty());
                let symptom = if is_empty { "stale-without-endpoints" } else { "stale-entry" };
                let message = format!("{node} still sends UDP packets to the removed endpoint {backend}");
                found.push(Finding {
                    node,
                    key: format!("{node} {backend}"),
                    ..slices[0].finding(symptom, message)
                });
            }
        }
    }
    found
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
