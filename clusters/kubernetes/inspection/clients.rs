//! Finds the API servers that pods and their ConfigMaps refer to.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::cluster::ports::API_PORT;
use serde_json::Value;

use crate::kubernetes::objects::json::{items, text};
use crate::kubernetes::settings::node::Flags;

/// The namespace and the name of an object.
pub(super) type Key = (String, String);

/// A component's setting for the API's address.
pub(super) struct Client {
    pub name: String,
    pub node: String,
    pub servers: Vec<String>,
    /// Where the setting is.
    pub source: String,
}

/// The ConfigMaps that a pod mounts, or takes environment variables from.
pub(super) fn config_maps_of(pod: &Value) -> BTreeSet<Key> {
    let containers = items(&pod["spec"]["containers"]);
    let mounted = items(&pod["spec"]["volumes"]).map(|volume| &volume["configMap"]);
    let imported = containers
        .clone()
        .flat_map(|container| items(&container["envFrom"]))
        .map(|source| &source["configMapRef"]);
    let single = containers
        .flat_map(|container| items(&container["env"]))
        .map(|variable| &variable["valueFrom"]["configMapKeyRef"]);
    let names = mounted.chain(imported).chain(single).filter_map(|reference| reference["name"].as_str());
    names.map(|name| ("kube-system".to_owned(), name.to_owned())).collect()
}

/// The API server addresses in a ConfigMap: those of a kubeconfig, and any others with the API's usual port.
pub(super) fn servers_in(config_map: &Value) -> Vec<String> {
    let port = format!(":{API_PORT}");
    let mut servers = BTreeSet::new();
    for (key, value) in config_map["data"].as_object().into_iter().flatten() {
        let mut previous = key.as_str();
        for word in
            text(value).lines().flat_map(|line| line.split('#').next().unwrap_or_default().split_whitespace())
        {
            let word = word.trim_matches(['"', '\'', ',', ';']);
            if word.ends_with(&port)
                || previous == "KUBERNETES_SERVICE_HOST"
                || (previous == "server:" && word.starts_with("https://"))
            {
                servers.insert(word.to_owned());
            }
            previous = word;
        }
    }
    servers.into_iter().collect()
}

pub(super) fn clients_in_pods(pods: &[Value], config_maps: &BTreeMap<Key, Value>) -> Vec<Client> {
    let mut clients = Vec::new();
    for pod in pods {
        let container = &pod["spec"]["containers"][0];
        let mut add = |servers: Vec<String>, source: String| {
            clients.push(Client {
                name: text(&container["name"]).to_owned(),
                node: text(&pod["spec"]["nodeName"]).to_owned(),
                servers,
                source,
            });
        };
        for variable in items(&container["env"]) {
            let (name, value) = (text(&variable["name"]), text(&variable["value"]));
            if name == "KUBERNETES_SERVICE_HOST" || value.ends_with(&format!(":{API_PORT}")) {
                add(value.split(',').map(str::to_owned).collect(), format!("environment variable {name}"));
            }
        }
        add(
            Flags::of_container(container).get("master").into_iter().map(str::to_owned).collect(),
            "--master".to_owned(),
        );
        for key in config_maps_of(pod) {
            add(
                config_maps.get(&key).map(servers_in).unwrap_or_default(),
                format!("ConfigMap {}/{}", key.0, key.1),
            );
        }
    }
    clients
}
