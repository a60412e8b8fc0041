use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::ServiceAddresses,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/services-networking/cluster-ip-allocation/",
    statement: "ClusterIPs and NodePorts are unique, and the ClusterIP of a Service does not change.",
    case: "a Service with a ClusterIP",
    exceptions: "Headless and ExternalName Services.",
    symptoms: &["duplicate", "changed"],
    reads: &[Resource::Service],
    requires: Requires::Nothing,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> =
        cx.held::<Service>(Resource::Service, |service| !service.cluster_ip.is_empty());
    let mut assigned: Vec<Object<'h, Service>> = cx.creations(Resource::Service).collect();
    for (before, after) in
        cx.changes::<Service>(Resource::Service).into_iter().filter(|(_, after)| after.is_live)
    {
        if !before.cluster_ip.is_empty()
            && !after.cluster_ip.is_empty()
            && before.cluster_ip != after.cluster_ip
        {
            let message =
                format!("the Service's ClusterIP changed from {} to {}", before.cluster_ip, after.cluster_ip);
            cases.push(after.violated("changed", message));
        }
        assigned.push(after);
    }
    for service in assigned {
        let conflicts = |other: &Object<'_, Service>| {
            let has_same_ip = !service.cluster_ip.is_empty() && other.cluster_ip == service.cluster_ip;
            other.meta.uid != service.meta.uid
                && (has_same_ip || !other.node_ports.is_disjoint(&service.node_ports))
        };
        let later = service.at.plus(SKEW);
        let is_certain = |other: &Object<'_, Service>| {
            cx.is_synced(Resource::Service, &other.meta.namespace, service.at, later)
                && other.track.at(later).is_some_and(|other| conflicts(&other))
        };
        if let Some(other) = cx.all(Resource::Service, service.at).filter(conflicts).find(is_certain) {
            cases.push(service.violated(
                "duplicate",
                format!("the Service has the same ClusterIP or NodePort as {}", other.meta.title()),
            ));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let address =
        |is_wrong: bool, wrong: &str| json!({"spec": {"clusterIP": if is_wrong { wrong } else { "None" }}});
    cluster.service().add(10, Resource::Service, "b", address(symptom == "duplicate", "10.96.0.5"));
    cluster.patch(20, "service", address(symptom == "changed", "10.96.0.6"));
}
