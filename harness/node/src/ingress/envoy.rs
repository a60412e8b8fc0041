//! Configures Envoy, which applies new routes without a restart and without closing connections.

use std::net::SocketAddr;

use recoup_node::INGRESS_FOLDER;
use serde_json::{Value, json};

use super::{PROXY_TIMEOUT_SECONDS, ProxyType, Routes};

pub(super) const PROXY: ProxyType = ProxyType {
    program: "envoy",
    arguments: &["-c", "envoy.json", "--concurrency", "1", "--disable-hot-restart"],
    files,
    needs_signal: false,
};

const ROUTES: &str = "routes.json";
const CLUSTERS: &str = "clusters.json";

/// Returns the configuration files. The clusters come first, because the routes refer to them.
fn files(address: SocketAddr, routes: &Routes, retries: bool) -> Vec<(&'static str, String)> {
    let clusters = routes.iter().map(|(host, service)| cluster(host, *service));
    let hosts = routes.keys().map(|host| {
        let mut action = json!({ "cluster": host, "timeout": format!("{PROXY_TIMEOUT_SECONDS}s") });
        if retries {
            let each = format!("{PROXY_TIMEOUT_SECONDS}s");
            action["retry_policy"] = json!({ "retry_on": "5xx", "num_retries": 2, "per_try_timeout": each });
            // This timeout covers all three attempts and the backoff between them.
            action["timeout"] = json!(format!("{}s", 3 * PROXY_TIMEOUT_SECONDS + 1));
        }
        let others = json!({ "match": { "prefix": "/" }, "route": action });
        // WebSockets are long-lived, so their route has no timeout.
        let upgrades = json!({ "prefix": "/", "headers": [{ "name": "upgrade", "present_match": true }] });
        let web_sockets = json!({ "match": upgrades, "route": { "cluster": host, "timeout": "0s" } });
        json!({ "name": host, "domains": [host], "routes": [web_sockets, others] })
    });
    let table = json!({
        "@type": "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
        "name": ROUTES,
        "virtual_hosts": hosts.collect::<Vec<Value>>(),
    });
    vec![
        (CLUSTERS, json!({ "resources": clusters.collect::<Vec<Value>>() }).to_string()),
        (ROUTES, json!({ "resources": [table] }).to_string()),
        ("envoy.json", bootstrap(address).to_string()),
    ]
}

fn socket(address: SocketAddr) -> Value {
    json!({ "socket_address": { "address": address.ip(), "port_value": address.port() } })
}

fn cluster(host: &str, service: SocketAddr) -> Value {
    let endpoint = json!({ "endpoint": { "address": socket(service) } });
    json!({
        "@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster",
        "name": host,
        "type": "STATIC",
        "connect_timeout": "5s",
        "load_assignment": { "cluster_name": host, "endpoints": [{ "lb_endpoints": [endpoint] }] },
    })
}

/// Returns the bootstrap configuration, which refers to the dynamic configuration files.
fn bootstrap(address: SocketAddr) -> Value {
    let source = |file: &str| {
        let path = format!("{INGRESS_FOLDER}/{file}");
        json!({ "path_config_source": { "path": path }, "resource_api_version": "V3" })
    };
    let filter = |name: &str, kind: &str, mut settings: Value| {
        settings["@type"] = json!(format!("type.googleapis.com/envoy.extensions.filters.{kind}"));
        json!({ "name": name, "typed_config": settings })
    };
    let manager = json!({
        "stat_prefix": "http",
        "upgrade_configs": [{ "upgrade_type": "websocket" }],
        "rds": { "route_config_name": ROUTES, "config_source": source(ROUTES) },
        "http_filters": [filter("envoy.filters.http.router", "http.router.v3.Router", json!({}))],
    });
    let kind = "network.http_connection_manager.v3.HttpConnectionManager";
    let manager = filter("envoy.filters.network.http_connection_manager", kind, manager);
    let listener =
        json!({ "name": "http", "address": socket(address), "filter_chains": [{ "filters": [manager] }] });
    json!({
        "node": { "id": "recoup", "cluster": "recoup" },
        "static_resources": { "listeners": [listener] },
        "dynamic_resources": { "cds_config": source(CLUSTERS) },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_leads_to_a_cluster_that_exists_and_the_files_are_those_that_envoy_watches() {
        let routes = Routes::from([("a.local".to_owned(), ([10, 96, 0, 7], 8080).into())]);
        let files = files(([172, 18, 0, 3], 80).into(), &routes, false);
        let [clusters, table, bootstrap] =
            [0, 1, 2].map(|n| serde_json::from_str::<Value>(&files[n].1).unwrap());
        let host = &table["resources"][0]["virtual_hosts"][0];
        assert_eq!(
            (&host["domains"][0], &host["routes"][0]["route"]["cluster"]),
            (&json!("a.local"), &json!("a.local"))
        );
        let cluster = &clusters["resources"][0];
        let endpoint = &cluster["load_assignment"]["endpoints"][0]["lb_endpoints"][0]["endpoint"];
        assert_eq!(cluster["name"], "a.local");
        let service = json!({ "socket_address": { "address": "10.96.0.7", "port_value": 8080 } });
        assert_eq!(endpoint["address"], service);
        let listener = &bootstrap["static_resources"]["listeners"][0];
        let rds = &listener["filter_chains"][0]["filters"][0]["typed_config"]["rds"];
        assert_eq!(rds["route_config_name"], table["resources"][0]["name"]);
        assert_eq!(rds["config_source"]["path_config_source"]["path"], "/recoup/routes.json");
        let clusters = &bootstrap["dynamic_resources"]["cds_config"];
        assert_eq!(clusters["path_config_source"]["path"], "/recoup/clusters.json");
    }
}
