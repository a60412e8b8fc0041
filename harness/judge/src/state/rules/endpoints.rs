use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::Endpoints,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/services-networking/endpoint-slices/#conditions",
    statement: "The ready endpoints of a Service converge to its ready pods, and a pod that stays ready is \
        never dropped. Without a selector, the EndpointSlices converge to the Endpoints object.",
    case: "a Service with an endpoint",
    exceptions: "Duplicate endpoints, and the second family of a dual-stack Service. Endpoints objects are \
        watched only for canaries.",
    symptoms: &["slices-differ", "endpoints-differ", "mirror-differs", "dropped"],
    reads: &[Resource::Service, Resource::EndpointSlice, Resource::Pod],
    requires: Requires::Nothing,
    checks: &[
        Check::Never(transitions),
        Check::Converges(Convergence {
            within: 20,
            components: &[Process::KubeControllerManager],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

type ByService<'h> = HashMap<(&'h str, &'h str), Vec<Object<'h, Endpoints>>>;

/// The EndpointSlices or Endpoints objects, by the namespace and the name of their Service.
pub(super) fn by_service<'h>(cx: &Context<'h>, resource: Resource, now: Offset) -> ByService<'h> {
    let mut all = ByService::new();
    for object in cx.all::<Endpoints>(resource, now) {
        all.entry((&object.meta.namespace, &object.fields.service)).or_default().push(object);
    }
    all
}

/// Whether the Service should list the pod as a ready endpoint.
pub(super) fn is_backend(service: Object<'_, Service>, pod: Object<'_, Pod>) -> bool {
    pod.meta.namespace == service.meta.namespace
        && service.selector.as_ref().is_some_and(|selector| pod.meta.labels.matches(selector))
        && !pod.ip.is_empty()
        && (pod.is_serving() || (service.publishes_not_ready && !pod.is_terminal()))
}

fn ready_addresses<'h>(service: &Service, objects: &[Object<'h, Endpoints>]) -> BTreeSet<&'h String> {
    objects
        .iter()
        .flat_map(|one| &one.fields.ready)
        .filter(|ip| ip.contains(':') == service.is_ipv6)
        .collect()
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    let [slices, endpoints] =
        [Resource::EndpointSlice, Resource::Endpoints].map(|resource| by_service(cx, resource, now));
    let mut by_label: HashMap<u64, Vec<Object<'h, Pod>>> = HashMap::new();
    for pod in cx.pods(now).filter(|pod| !pod.ip.is_empty()) {
        pod.meta.labels.0.iter().for_each(|label| by_label.entry(*label).or_default().push(pod));
    }
    for service in cx.all::<Service>(Resource::Service, now).filter(|service| !service.is_deleting()) {
        let key = (service.meta.namespace.as_str(), service.meta.name.as_str());
        let [slices, endpoints] =
            [&slices, &endpoints].map(|all| all.get(&key).map_or(&[][..], Vec::as_slice));
        let has_endpoints = service.is_canary() && cx.is_listed(Resource::Endpoints, key.0, now);
        let mut compare = |symptom: &'static str,
                           expected: &BTreeSet<&'h String>,
                           objects: &[Object<'h, Endpoints>]| {
            if !expected.is_empty() {
                cases.extend(objects.first().map(Object::held));
            }
            for address in expected.symmetric_difference(&ready_addresses(&service, objects)) {
                let problem =
                    if expected.contains(address) { "should be ready, but is not" } else { "is still ready" };
                let case = service.violated(symptom, format!("the endpoint {address} {problem}"));
                let track = objects.first().map_or(service.track, |object| object.track);
                let also_reads = Vec::from_iter((symptom != "slices-differ").then_some(Resource::Endpoints));
                cases.push(Case { key: (*address).clone(), track, also_reads, ..case });
            }
        };
        let Some(selector) = &service.selector else {
            if has_endpoints {
                compare("mirror-differs", &ready_addresses(&service, endpoints), slices);
            }
            continue;
        };
        let candidates =
            selector.0.iter().filter_map(|label| by_label.get(label)).min_by_key(|pods| pods.len());
        let pods = candidates.into_iter().flatten().filter(|pod| is_backend(service, **pod));
        // The history has only a pod's primary address, and the controller skips a pod whose node is gone.
        if pods
            .clone()
            .all(|pod| pod.ip.contains(':') == service.is_ipv6 && cx.node(&pod.node, now).is_some())
        {
            let expected: BTreeSet<&String> = pods.map(|pod| &pod.fields.ip).collect();
            compare("slices-differ", &expected, slices);
            if has_endpoints {
                compare("endpoints-differ", &expected, endpoints);
            }
        }
    }
    cases
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    // An endpoint may move between the slices of a large Service. A canary Service needs only one slice.
    for (before, slice) in
        cx.changes::<Endpoints>(Resource::EndpointSlice).into_iter().filter(|(_, one)| one.is_canary())
    {
        let (since, until) = (cx.oldest_cache(slice.at), slice.at.plus(SKEW));
        let mut services = cx.all::<Service>(Resource::Service, until).filter(Object::is_canary);
        let Some(service) = services.find(|one| one.meta.name == slice.service && one.at <= since) else {
            continue;
        };
        let source =
            cx.owner::<Endpoints>(slice.meta, Resource::Endpoints, until).filter(|source| source.at <= since);
        if let Some(address) = source.and_then(|source| {
            before.ready.difference(&slice.ready).find(|address| source.ready.contains(*address))
        }) {
            let case = slice.violated(
                "dropped",
                format!("the EndpointSlice dropped {address}, although the Endpoints object still has it"),
            );
            cases.extend(cx.if_watched(case, &[Resource::Endpoints], since));
        }
        // The slice of an earlier Service with the same name may be collected before the new Service has its own.
        if slice.meta.owners.iter().any(|owner| owner.uid != service.meta.uid) {
            continue;
        }
        let stays_backend = |pod: &Object<'_, Pod>| {
            pod.track.at::<Pod>(since).is_some()
                && pod
                    .track
                    .during::<Pod>(since, until)
                    .all(|then| is_backend(service, then) && then.ip == pod.ip)
        };
        for pod in
            cx.pods(until).filter(|pod| before.ready.contains(&pod.ip) && !slice.ready.contains(&pod.ip))
        {
            let since = if stays_backend(&pod) {
                since
            } else if is_backend(service, pod) && has_extra_drop(cx, service, slice, &pod.ip) {
                cx.started
            } else {
                continue;
            };
            let is_listed = |other: Object<'_, Endpoints>| {
                other.service == slice.service && other.ready.contains(&pod.ip)
            };
            if !cx.all(Resource::EndpointSlice, slice.at).any(is_listed) {
                let case = slice.violated(
                    "dropped",
                    format!("the EndpointSlice dropped pod {}, although the pod stayed ready", pod.meta.name),
                );
                cases.extend(cx.if_watched(case, RULE.reads, since));
            }
        }
    }
    cases
}

/// Whether a slice has dropped an address more often than a pod with that address has left the Service. Even a cache
/// that lags behind shows each change only once, unless it is replaced with an older one.
fn has_extra_drop(
    cx: &Context<'_>,
    service: Object<'_, Service>,
    slice: Object<'_, Endpoints>,
    address: &String,
) -> bool {
    let falls = |states: Vec<bool>| states.windows(2).filter(|pair| pair == &[true, false]).count();
    let until = slice.at.plus(SKEW);
    let departures = cx.tracks_of(Resource::Pod).map(|track| {
        let states =
            track.during::<Pod>(cx.started, until).map(|pod| pod.ip == *address && is_backend(service, pod));
        falls(states.chain([track.at::<Pod>(until).is_some()]).collect())
    });
    let listed =
        slice.track.during::<Endpoints>(cx.started, slice.at).map(|then| then.ready.contains(address));
    service.at <= cx.started
        && cx.stale_caches.iter().all(|(from, to)| !(*from..=*to).contains(&slice.at))
        && falls(listed.collect()) > departures.sum()
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.service().pod(0, "a", json!({"status": {"podIP": "10.1.0.1"}}));
    cluster.add(0, Resource::EndpointSlice, "slice", slice(&["10.1.0.1"]));
    cluster.add(
        0,
        Resource::Endpoints,
        "service#e",
        json!({"subsets": [{"addresses": [{"ip": "10.1.0.1"}]}]}),
    );
    match symptom {
        "dropped" => cluster.patch(20, "slice", slice(&[])).patch(21, "slice", slice(&["10.1.0.1"])),
        "mirror-differs" => cluster.patch(0, "service", json!({"spec": {"selector": null}})),
        "" => cluster
            .patch(0, "slice", owned_by(Resource::Service, "service#deleted"))
            .patch(20, "slice", slice(&[]))
            .patch(21, "slice", slice(&["10.1.0.1"])),
        _ => cluster,
    };
    cluster.patch(50, "a", ready("False"));
    cluster.patch(if symptom == "endpoints-differ" { 99 } else { 55 }, "service#e", json!({"subsets": []}));
    cluster.patch(
        if ["slices-differ", "mirror-differs"].contains(&symptom) { 99 } else { 55 },
        "slice",
        slice(&[]),
    );
}
