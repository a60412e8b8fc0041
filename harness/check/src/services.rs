//! Derives streams from Services, probes and Ingresses. They send only `GET`, or open a connection.

use recoup_model::{
    cluster::json::{items, text},
    streams::{StreamSpec, is_declared},
    yaml::slug,
};
use serde_json::{Value, json};

use crate::manifests::{Manifest, Workload};

/// The maximum number of ports to probe.
const MAX_PORTS: usize = 8;
const MAX_ROUTES: usize = 2;
/// Four attempts per second detect an outage of a few seconds, and add negligible load.
const PERIOD: &str = "250ms";

/// The candidate streams for one Service port, the most informative first. The first that succeeds is used.
#[derive(Clone, Debug)]
pub(crate) struct Candidates {
    pub name: String,
    pub ways: Vec<StreamSpec>,
}

/// The host and path of a `GET` request.
#[derive(Clone)]
struct Route {
    host: Option<String>,
    path: String,
}

/// A port that is known to speak HTTP.
struct HttpPort {
    is_tls: bool,
    /// The path of the liveness probe. A readiness probe is not used, because it may legitimately fail during
    /// an API outage while users are still served.
    liveness_path: Option<String>,
}

/// The candidates for all Services that users may call.
pub(crate) fn candidates(manifests: &[Manifest], workloads: &[Workload]) -> Vec<Candidates> {
    let mut all: Vec<Candidates> = Vec::new();
    for service in
        manifests.iter().filter(|manifest| manifest.is("Service") && has_users(manifest, manifests))
    {
        let behind: Vec<&Workload> =
            workloads.iter().filter(|workload| is_behind(workload, service)).collect();
        let routes =
            if may_serve_ingress(service, &behind, manifests) { routes(manifests) } else { Vec::new() };
        for port in items(&service.value["spec"]["ports"]) {
            if !["", "TCP"].contains(&text(&port["protocol"])) || text(&port["name"]).contains("metrics") {
                continue;
            }
            let label = port["name"].as_str().map_or_else(|| port["port"].to_string(), str::to_owned);
            let mut name = slug(&format!("{}-{label}", service.object.name));
            if !is_declared(&name) || all.iter().any(|other| other.name == name) {
                name = slug(&format!("{}-{name}", service.namespace()));
            }
            all.push(Candidates { name, ways: ways(service, port, &behind, routes.clone()) });
        }
    }
    all.truncate(MAX_PORTS);
    all
}

fn is_behind(workload: &Workload, service: &Manifest) -> bool {
    let selector = &service.value["spec"]["selector"];
    if selector.is_null() {
        return workload.pods.namespace == service.namespace();
    }
    workload.has_labels(service.namespace(), selector)
}

/// Whether `service` may belong to an ingress controller. On kind, such a Service often has only a cluster
/// IP.
fn may_serve_ingress(service: &Manifest, behind: &[&Workload], manifests: &[Manifest]) -> bool {
    let may_be_controller = manifests.iter().any(|manifest| manifest.is("IngressClass"))
        && behind.iter().any(|workload| workload.has_account());
    may_be_controller || ["LoadBalancer", "NodePort"].contains(&text(&service.value["spec"]["type"]))
}

fn ways(service: &Manifest, port: &Value, behind: &[&Workload], mut routes: Vec<Route>) -> Vec<StreamSpec> {
    let to = json!({ "service": format!("{}/{}", service.namespace(), service.object.name), "port": port["port"] });
    let mut ways = Vec::new();
    if let Some(http) = http(port, behind) {
        routes.push(Route { host: None, path: "/".to_owned() });
        routes.extend(http.liveness_path.map(|path| Route { host: None, path }));
        ways.extend(routes.into_iter().map(|route| get(&to, http.is_tls, route)));
    }
    ways.push(json!({ "tcp": to, "period": PERIOD }));
    ways.dedup();
    ways.into_iter().filter_map(|way| serde_json::from_value(way).ok()).collect()
}

fn get(to: &Value, is_tls: bool, route: Route) -> Value {
    let mut http = to.clone();
    http["path"] = route.path.into();
    if let Some(host) = route.host {
        http["headers"] = json!({ "Host": host });
    }
    if is_tls {
        http["tls"] = json!({ "insecure": true });
    }
    json!({ "http": http, "period": PERIOD })
}

/// Whether users call `service`. Excludes headless, ExternalName and metrics Services, and those that only
/// the API server calls.
fn has_users(service: &Manifest, manifests: &[Manifest]) -> bool {
    let spec = &service.value["spec"];
    let name = &service.object.name;
    let names_it = |reference: &Value| reference["name"] == **name;
    let is_called_by_api = manifests.iter().map(|manifest| &manifest.value).any(|object| {
        items(&object["webhooks"]).any(|hook| names_it(&hook["clientConfig"]["service"]))
            || names_it(&object["spec"]["conversion"]["webhook"]["clientConfig"]["service"])
            || (object["kind"] == "APIService" && names_it(&object["spec"]["service"]))
    });
    spec["clusterIP"] != "None"
        && spec["type"] != "ExternalName"
        && !name.contains("metrics")
        && !is_called_by_api
}

fn http(port: &Value, behind: &[&Workload]) -> Option<HttpPort> {
    let probes = ["livenessProbe", "readinessProbe", "startupProbe"].map(|kind| probe_of(port, behind, kind));
    let liveness_path = probes[0].and_then(|probe| probe["path"].as_str()).map(str::to_owned);
    if let Some(probe) = probes.into_iter().flatten().next() {
        return Some(HttpPort { is_tls: probe["scheme"] == "HTTPS", liveness_path });
    }
    let words = format!("{} {}", text(&port["name"]), text(&port["appProtocol"]));
    let is_tls = words.contains("https") || port["port"] == 443;
    let is_http = is_tls || words.contains("http") || port["port"] == 80;
    is_http.then_some(HttpPort { is_tls, liveness_path })
}

/// The `httpGet` of the first probe of that kind on a port of a Service.
fn probe_of<'w>(port: &Value, behind: &[&'w Workload], kind: &str) -> Option<&'w Value> {
    let target = if port["targetPort"].is_null() { &port["port"] } else { &port["targetPort"] };
    for container in behind.iter().flat_map(|workload| items(&workload.template["spec"]["containers"])) {
        let probe = &container[kind]["httpGet"];
        if probe.is_object() && port_number(container, &probe["port"]) == port_number(container, target) {
            return Some(probe);
        }
    }
    None
}

fn port_number<'v>(container: &'v Value, name_or_number: &'v Value) -> &'v Value {
    let named = items(&container["ports"]).find(|port| port["name"] == *name_or_number);
    named.map_or(name_or_number, |port| &port["containerPort"])
}

/// The first routes of the Ingresses.
fn routes(manifests: &[Manifest]) -> Vec<Route> {
    let ingresses = manifests.iter().filter(|manifest| manifest.is("Ingress"));
    let mut routes = Vec::new();
    for rule in ingresses.flat_map(|ingress| items(&ingress.value["spec"]["rules"])) {
        for path in items(&rule["http"]["paths"]) {
            let host = rule["host"].as_str().map(|host| host.replace('*', "any"));
            routes.push(Route { host, path: path["path"].as_str().unwrap_or("/").to_owned() });
        }
    }
    routes.truncate(MAX_ROUTES);
    routes
}

#[cfg(test)]
mod tests {
    use recoup_model::suite::SetupStep;

    use super::*;

    #[test]
    fn an_ingress_controller_with_a_cluster_ip_is_asked_for_a_route() {
        let object = |kind: &str, spec: Value| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "edge"}, "spec": spec});
        let objects = [
            object("IngressClass", json!({})),
            object("Deployment", json!({"template": {"spec": {"serviceAccountName": "edge"}}})),
            object("Service", json!({"ports": [{"port": 80}]})),
            object(
                "Ingress",
                json!({"rules": [{"host": "shop.test", "http": {"paths": [{"path": "/cart"}]}}]}),
            ),
        ];
        let first_path = |objects: &[Value]| {
            let step: SetupStep = serde_json::from_value(json!({"apply": {"objects": objects}})).unwrap();
            let manifests = Manifest::all(&[step]);
            json!(candidates(&manifests, &Workload::all(&manifests))[0].ways[0])["http"]["path"].clone()
        };
        assert_eq!(first_path(&objects), "/cart");
        assert_eq!(first_path(&objects[1..]), "/");
    }
}
