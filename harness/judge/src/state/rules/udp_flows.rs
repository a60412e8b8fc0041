use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::UdpFlows,
    level: Level::Expected,
    source: "https://github.com/kubernetes/kubernetes/blob/master/pkg/proxy/conntrack/cleanup.go",
    statement: "A steady UDP flow to a Service reaches a ready pod, and keeps that pod for as long as the \
        pod is ready.",
    case: "a UDP flow to a Service",
    exceptions: "Services without ready pods, and flows that have lost packets. Without kube-proxy pods, a \
        flow may move when endpoints change.",
    symptoms: &["no-response", "moved"],
    reads: &[Resource::Service, Resource::Pod],
    requires: Requires::NodeAccess(&["udp"]),
    checks: &[
        Check::Never(transitions),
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

pub(super) fn is_client(pod: &Object<'_, Pod>) -> bool {
    pod.is_canary() && pod.meta.labels.has("app", "udp-client")
}

pub(super) fn has_kube_proxy(cx: &Context<'_>) -> bool {
    cx.pods(cx.baseline_end)
        .any(|pod| pod.containers.iter().any(|container| Process::KubeProxy.is_named(&container.name)))
}

/// Cilium's socket load balancer picks the backend of an unconnected socket from the current list of endpoints.
fn have_endpoints_changed(cx: &Context<'_>, at: Offset) -> bool {
    let recently = at.minus(SKEW * 5)..=at.plus(SKEW);
    cx.changes::<Endpoints>(Resource::EndpointSlice)
        .iter()
        .any(|(_, slice)| slice.is_canary() && recently.contains(&slice.at))
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = cx.missing_journals(is_client);
    for (client, journal) in cx.journals() {
        let mut flows = Flows::new();
        for entry in journal {
            let Some(previous) = update(&mut flows, &entry.event) else { continue };
            let since = cx.started;
            // kube-proxy may act on any earlier state of the pod, so the pod must not have changed at all.
            let unchanged = cx
                .get::<Pod>(previous, entry.at.plus(SKEW))
                .filter(|pod| pod.at <= since && pod.is_serving());
            if let Some(pod) = unchanged.filter(|_| entry.at > cx.baseline_end)
                && (has_kube_proxy(cx) || !have_endpoints_changed(cx, entry.at))
            {
                let message = format!(
                    "the client's UDP flow moved away from pod {}, which stayed ready",
                    pod.meta.name
                );
                let case = Case { at: entry.at, ..client.violated("moved", message) };
                cases.extend(cx.if_watched(case, &[Resource::Pod], since));
            }
        }
    }
    cases
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for client in cx.pods(now).filter(|pod| pod.is_canary() && pod.is_serving()) {
        let mut flows = Flows::new();
        for entry in cx.journal(client).iter().filter(|entry| entry.at <= now) {
            update(&mut flows, &entry.event);
        }
        if flows.is_empty() {
            continue;
        }
        for service in cx
            .all::<Service>(Resource::Service, now)
            .filter(|service| flows.keys().any(|(address, _)| *address == service.cluster_ip))
        {
            let backends = cx.pods(now).filter(|pod| super::endpoints::is_backend(service, *pod));
            let (backends, also_needs): (Vec<Option<&String>>, Vec<&str>) =
                backends.map(|pod| (Some(&pod.meta.uid), pod.fields.node.as_str())).unzip();
            let mut own = flows.iter().filter(|((address, _), _)| *address == service.cluster_ip);
            cases.extend((!backends.is_empty()).then(|| client.held()));
            if !backends.is_empty() && own.any(|(_, backend)| !backends.contains(backend)) {
                let message = format!(
                    "the client's UDP flow reaches no ready pod of the Service {}",
                    service.meta.name
                );
                // The status of a backend is stale while its kubelet is down.
                cases.push(Case { also_needs, ..client.violated("no-response", message) });
            }
        }
    }
    cases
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
