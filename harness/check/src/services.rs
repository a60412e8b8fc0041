//! Derives streams from Services, probes and Ingresses. They send only `GET`, or open a connection.

use recoup_model::{
    cluster::json::{items, text},
    streams::{StreamSpec, is_declared},
    suite::yaml::slug,
};
use serde_json::{Value, json};

use crate::manifests::{Manifest, Workload};

/// The most ports that are tried.
const MOST_PORTS: usize = 8;
/// Four attempts a second show an outage of seconds well, and are no load.
const PERIOD: &str = "250ms";

/// The ways to ask one port or one route, the most telling first. The first that answers becomes a stream.
#[derive(Clone, Debug)]
pub(crate) struct Candidates {
    pub name: String,
    pub ways: Vec<StreamSpec>,
}

/// The candidates for all Services that users may call.
pub(crate) fn candidates(manifests: &[Manifest], workloads: &[Workload]) -> Vec<Candidates> {
    let (mut all, routes) = (Vec::new(), routes(manifests));
    for service in manifests.iter().filter(|one| one.is("Service") && has_users(one, manifests)) {
        let spec = &service.value["spec"];
        let is_behind = |one: &&Workload| match spec["selector"].is_null() {
            true => one.pods.namespace == service.namespace(),
            false => one.has_labels(service.namespace(), &spec["selector"]),
        };
        let behind: Vec<&Workload> = workloads.iter().filter(is_behind).collect();
        // On kind, an ingress controller often has only a cluster IP.
        let may_be_controller = manifests.iter().any(|manifest| manifest.is("IngressClass"))
            && behind.iter().any(|workload| workload.has_account());
        let is_entrance = spec["type"] == "LoadBalancer" || spec["type"] == "NodePort" || may_be_controller;
        let is_wanted = |port: &&Value| {
            ["", "TCP"].contains(&text(&port["protocol"])) && !text(&port["name"]).contains("metrics")
        };
        for port in items(&spec["ports"]).filter(is_wanted) {
            let to = json!({ "service": format!("{}/{}", service.namespace(), service.object.name), "port": port["port"] });
            let mut ways = Vec::new();
            if let Some((is_tls, liveness)) = http(port, &behind) {
                let routed = routes.iter().filter(|_| is_entrance).take(2).cloned();
                let paths = ["/".to_owned()].into_iter().chain(liveness).map(|path| (None, path));
                ways.extend(routed.chain(paths).map(|(host, path)| get(&to, is_tls, host, &path)));
            }
            ways.push(json!({ "tcp": to, "period": PERIOD }));
            ways.dedup();
            let label = port["name"].as_str().map_or_else(|| port["port"].to_string(), str::to_owned);
            let mut name = slug(&format!("{}-{label}", service.object.name));
            if !is_declared(&name) || all.iter().any(|other: &Candidates| other.name == name) {
                name = slug(&format!("{}-{name}", service.namespace()));
            }
            let ways = ways.into_iter().filter_map(|way| serde_json::from_value(way).ok()).collect();
            all.push(Candidates { name, ways });
        }
    }
    all.truncate(MOST_PORTS);
    all
}

fn get(to: &Value, is_tls: bool, host: Option<String>, path: &str) -> Value {
    let mut http = to.clone();
    http["path"] = path.into();
    if let Some(host) = host {
        http["headers"] = json!({ "Host": host });
    }
    if is_tls {
        http["tls"] = json!({ "insecure": true });
    }
    json!({ "http": http, "period": PERIOD })
}

/// False for a Service without an address, one for metrics, and one that only the API server calls.
fn has_users(service: &Manifest, manifests: &[Manifest]) -> bool {
    let (spec, name) = (&service.value["spec"], &service.object.name);
    let names_it = |reference: &Value| reference["name"] == **name;
    let is_called_by_api = manifests.iter().map(|one| &one.value).any(|one| {
        items(&one["webhooks"]).any(|hook| names_it(&hook["clientConfig"]["service"]))
            || names_it(&one["spec"]["conversion"]["webhook"]["clientConfig"]["service"])
            || (one["kind"] == "APIService" && names_it(&one["spec"]["service"]))
    });
    spec["clusterIP"] != "None"
        && spec["type"] != "ExternalName"
        && !name.contains("metrics")
        && !is_called_by_api
}

/// If the port is known to speak HTTP: whether with TLS, and the path of its liveness probe. That of a readiness probe is
/// left out, because it may rightly fail without the API while users are served.
fn http(port: &Value, behind: &[&Workload]) -> Option<(bool, Option<String>)> {
    let target = if port["targetPort"].is_null() { &port["port"] } else { &port["targetPort"] };
    let containers = behind.iter().flat_map(|one| items(&one.template["spec"]["containers"]));
    let probes = |key: &'static str| {
        containers.clone().filter_map(move |container| {
            let number = |named: &Value| {
                let declared = items(&container["ports"]).find(|one| one["name"] == *named);
                declared.map_or(named.clone(), |one| one["containerPort"].clone())
            };
            let probe = &container[key]["httpGet"];
            (probe.is_object() && number(&probe["port"]) == number(target)).then_some(probe)
        })
    };
    let liveness = probes("livenessProbe").next();
    let probe = liveness.or(probes("readinessProbe").next()).or(probes("startupProbe").next());
    let words = format!("{} {}", text(&port["name"]), text(&port["appProtocol"]));
    let is_tls = probe.map_or(words.contains("https") || port["port"] == 443, |one| one["scheme"] == "HTTPS");
    let is_http = probe.is_some() || is_tls || words.contains("http") || port["port"] == 80;
    is_http.then(|| (is_tls, liveness.and_then(|probe| Some(probe["path"].as_str()?.to_owned()))))
}

/// The hosts and paths of the Ingresses.
fn routes(manifests: &[Manifest]) -> Vec<(Option<String>, String)> {
    let ingresses = manifests.iter().filter(|one| one.is("Ingress"));
    let rules = ingresses.flat_map(|one| items(&one.value["spec"]["rules"]));
    let each = rules.flat_map(|rule| {
        let host = rule["host"].as_str().map(|host| host.replace('*', "any"));
        items(&rule["http"]["paths"])
            .map(move |one| (host.clone(), one["path"].as_str().unwrap_or("/").to_owned()))
    });
    each.collect()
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
