use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::UdpFlows,
    level: Level::Expected,
    source: "https://github.com/kubernetes/kubernetes/blob/master/pkg/proxy/conntrack/cleanup.go",
    statement: "A steady UDP flow to a Service reaches a ready pod, and keeps that pod for as long as the \
        pod is ready.",
    exceptions: "Services without ready pods, and flows that have lost packets.",
    symptoms: &["no-response", "moved"],
    reads: &[Resource::Service, Resource::Pod],
    requires: Requires::NodeAccess,
    checks: &[
        Check::Never(violations),
        Check::Converges(Convergence {
            within: 30,
            components: &[Process::KubeProxy, Process::KubeControllerManager, Process::Kubelet],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

/// The backend of each flow, by the address of its Service and its number.
type Flows<'h> = HashMap<(&'h str, u16), Option<&'h String>>;

/// Applies a journal entry. Returns the previous backend if the flow has moved directly to another one.
fn update<'h>(flows: &mut Flows<'h>, event: &'h ContainerEvent) -> Option<&'h String> {
    if *event == ContainerEvent::Started {
        flows.clear();
    }
    let ContainerEvent::Flow { service, number, backend } = event else { return None };
    flows.insert((service, *number), backend.as_ref())?.filter(|_| backend.is_some())
}

fn violations<'h>(cx: &Context<'h>) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    for (client, journal) in cx.journals() {
        let mut flows = Flows::new();
        for entry in journal {
            let Some(previous) = update(&mut flows, &entry.event) else { continue };
            let since = cx.timeline.started();
            // kube-proxy may act on any earlier state of the pod, so the pod must not have changed at all.
            let unchanged = cx
                .get::<Pod>(previous, entry.at.plus(SKEW))
                .filter(|pod| pod.at <= since && pod.is_serving());
            if let Some(pod) = unchanged.filter(|_| entry.at > cx.timeline.baseline_end())
                && cx.is_synced(Resource::Pod, &pod.meta.namespace, since, entry.at)
            {
                let message = format!(
                    "the client's UDP flow moved away from pod {}, which stayed ready",
                    pod.meta.name
                );
                found.push(Finding { at: entry.at, ..client.finding("moved", message) });
            }
        }
    }
    found
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    for client in cx.pods(now).filter(|pod| pod.is_canary() && pod.is_serving()) {
        let mut flows = Flows::new();
        for entry in cx.journal(client).iter().filter(|entry| entry.at <= now) {
            update(&mut flows, &entry.event);
        }
        for service in cx.all::<Service>(Resource::Service, now).filter(|_| !flows.is_empty()) {
            let backends = cx.pods(now).filter(|pod| super::endpoints::is_backend(service, *pod));
            let backends: Vec<Option<&String>> = backends.map(|pod| Some(&pod.meta.uid)).collect();
            let mut own = flows.iter().filter(|((address, _), _)| *address == service.cluster_ip);
            if !backends.is_empty() && own.any(|(_, backend)| !backends.contains(backend)) {
                let message = format!(
                    "the client's UDP flow reaches no ready pod of the Service {}",
                    service.meta.name
                );
                // A fault on the node of a backend interrupts the flow too.
                found.push(Finding { node: "", ..client.finding("no-response", message) });
            }
        }
    }
    found
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let flow = |pod: Option<&str>| ContainerEvent::Flow {
        service: "10.96.0.5".into(),
        number: 0,
        backend: pod.map(Into::into),
    };
    cluster.service().pod(0, "client", json!({})).log(2, "client", "app", flow(Some("a"))).stop_kubelet(5, 6);
    cluster.pod(0, "a", json!({"status": {"podIP": "10.1.0.1"}})).pod(
        0,
        "b",
        json!({"status": {"podIP": "10.1.0.2"}}),
    );
    if symptom != "moved" {
        cluster.remove(10, "a");
    }
    cluster.log(11, "client", "app", flow((symptom != "no-response").then_some("b")));
}
