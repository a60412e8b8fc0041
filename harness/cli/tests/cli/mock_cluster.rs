//! An API server that stores objects, for runs that need none of recoup's pods. Its context is called `prod`.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use serde_json::{Value, json};
use tokio::runtime::Runtime;
use wiremock::{Mock, MockServer, Request, ResponseTemplate, matchers::any};

/// The API group and the kind of each resource.
const KINDS: [(&str, &str); 14] = [
    ("", "PersistentVolume"),
    ("", "PersistentVolumeClaim"),
    ("", "Namespace"),
    ("", "Node"),
    ("", "Pod"),
    ("", "Secret"),
    ("", "ConfigMap"),
    ("", "Service"),
    ("", "ServiceAccount"),
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("apps", "DaemonSet"),
    ("policy", "PodDisruptionBudget"),
    ("coordination.k8s.io", "Lease"),
];

/// The resource, the namespace and the name of an object.
type Key = [String; 3];

#[derive(Default)]
struct Store {
    objects: BTreeMap<Key, Value>,
    /// The method and the path of each request that changed an object.
    writes: Vec<String>,
    /// Each version of each object. Its index is the resource version minus 1.
    versions: Vec<(Key, Value)>,
    /// The API is down while this file exists.
    outage: Option<PathBuf>,
}

pub struct MockCluster {
    store: Arc<Mutex<Store>>,
    server: MockServer,
    _runtime: Runtime,
}

pub fn object(kind: &str, namespace: &str, name: &str, mut fields: Value) -> Value {
    merge(&mut fields, &json!({"kind": kind, "metadata": {"name": name}}));
    if !namespace.is_empty() {
        fields["metadata"]["namespace"] = namespace.into();
    }
    fields
}

fn resource(kind: &str) -> String {
    kind.to_lowercase() + "s"
}

fn merge(old: &mut Value, patch: &Value) {
    match patch.as_object().filter(|_| old.is_object()) {
        Some(fields) => fields.iter().for_each(|(key, field)| merge(&mut old[key], field)),
        None => old.clone_from(patch),
    }
}

impl MockCluster {
    /// Starts a cluster with the workers `vm-1` and `vm-2`. Each of the `objects` is added, or merged into a node.
    pub fn start(objects: &[Value]) -> MockCluster {
        let runtime = Runtime::new().unwrap();
        let server = runtime.block_on(MockServer::builder().disable_request_recording().start());
        let store = Arc::new(Mutex::new(Store::default()));
        let nodes = ["vm-1", "vm-2"].map(|name| {
            let status = json!({
                "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
                "conditions": [{"type": "Ready", "status": "True"}],
                "nodeInfo": {"kubeletVersion": "v1.34.3", "bootID": name},
            });
            object("Node", "", name, json!({"status": status}))
        });
        let system = object("Namespace", "", "kube-system", json!({"metadata": {"uid": server.uri()}}));
        for object in nodes.iter().chain([&system]).chain(objects) {
            let text =
                |pointer| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
            store
                .lock()
                .unwrap()
                .put([resource(&text("/kind")), text("/metadata/namespace"), text("/metadata/name")], object);
        }
        let shared = Arc::clone(&store);
        let respond = move |request: &Request| shared.lock().unwrap().respond(request);
        runtime.block_on(Mock::given(any()).respond_with(respond).mount(&server));
        MockCluster { store, server, _runtime: runtime }
    }

    pub fn url(&self) -> String {
        self.server.uri()
    }

    /// Writes the kubeconfig `config` into `dir`.
    pub fn select(&self, dir: &Path) {
        let config = json!({
            "current-context": "prod",
            "contexts": [{"name": "prod", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {"server": self.url()}}],
            "users": [{"name": "u", "user": {"token": "MARK-kubeconfig"}}],
        });
        fs::write(dir.join("config"), config.to_string()).unwrap();
    }

    pub fn fail_while_exists(&self, file: PathBuf) {
        self.store.lock().unwrap().outage = Some(file);
    }

    pub fn writes(&self) -> Vec<String> {
        self.store.lock().unwrap().writes.clone()
    }

    pub fn get(&self, kind: &str, namespace: &str, name: &str) -> Option<Value> {
        self.store.lock().unwrap().objects.get(&[resource(kind), namespace.into(), name.into()]).cloned()
    }
}

impl Store {
    fn put(&mut self, key: Key, fields: &Value) -> Value {
        let (group, kind) = KINDS.into_iter().find(|(_, kind)| resource(kind) == key[0]).unwrap_or_default();
        let (version, uid) = (format!("{group}/v1"), format!("uid-{}", self.versions.len()));
        if kind == "Namespace" {
            self.put(["serviceaccounts", &key[2], "default"].map(str::to_owned), &json!({}));
        }
        let new = json!({"apiVersion": version.trim_start_matches('/'), "metadata": {"uid": uid}});
        let stored = self.objects.entry(key.clone()).or_insert_with(|| object(kind, &key[1], &key[2], new));
        merge(stored, fields);
        stored["metadata"]["resourceVersion"] = (self.versions.len() + 1).to_string().into();
        self.versions.push((key, stored.clone()));
        stored.clone()
    }

    fn respond(&mut self, request: &Request) -> ResponseTemplate {
        let reply = |code: u16, body: Value| ResponseTemplate::new(code).set_body_json(body);
        let failure = |code: u16, reason: &str| {
            reply(code, json!({"kind": "Status", "status": "Failure", "code": code, "reason": reason}))
        };
        let query = BTreeMap::from_iter(request.url.query_pairs().into_owned());
        let parts = Vec::from_iter(request.url.path().split('/').skip(1));
        let body: Value = request.body_json().unwrap_or_default();
        let (namespace, rest) = match &parts[..] {
            _ if self.outage.as_ref().is_some_and(|file| file.exists()) => {
                return failure(503, "ServiceUnavailable");
            }
            ["version"] => return reply(200, json!({"gitVersion": "v1.34.3"})),
            ["healthz" | "readyz" | "livez"] => return reply(200, json!({})),
            [root] => return reply(200, discovery(*root == "api")),
            [.., "selfsubjectaccessreviews"] => {
                return reply(201, json!({"spec": {}, "status": {"allowed": true}}));
            }
            ["api", _, "namespaces", namespace, rest @ ..]
            | ["apis", _, _, "namespaces", namespace, rest @ ..]
                if !rest.is_empty() =>
            {
                (*namespace, rest)
            }
            ["api", _, rest @ ..] | ["apis", _, _, rest @ ..] if !rest.is_empty() => ("", rest),
            _ => return failure(404, "NotFound"),
        };
        let name = rest.get(1).copied().or(body["metadata"]["name"].as_str());
        let key: Key = [rest[0], namespace, name.unwrap_or_default()].map(str::to_owned);
        if key[..2] == ["leases", "kube-node-lease"] {
            for node in ["vm-1", "vm-2"] {
                let spec = json!({"spec": {"renewTime": format!("{:.6}", jiff::Timestamp::now())}});
                self.put(["leases", "kube-node-lease", node].map(str::to_owned), &spec);
            }
        }
        let has_labels = |object: &Value| {
            let mut terms = query.get("labelSelector").into_iter().flat_map(|selector| selector.split(','));
            let labels = &object["metadata"]["labels"];
            terms.all(|term| match term.split_once('=') {
                Some((label, value)) => {
                    (labels[label.trim_end_matches('!')] == value) != label.ends_with('!')
                }
                None => term.is_empty() || !labels[term].is_null(),
            })
        };
        let is_selected =
            |other: &Key| key.iter().zip(other).all(|(own, other)| own.is_empty() || own == other);
        let mut found = self.objects.clone();
        found.retain(|other, object| is_selected(other) && has_labels(object));
        let list = json!({"metadata": {"resourceVersion": self.versions.len().to_string()}, "items": Vec::from_iter(found.values())});
        let selected = if name.is_some() { found.values().next().cloned() } else { Some(list) };
        let is_apply =
            request.headers.get("content-type").is_some_and(|kind| kind == "application/apply-patch+yaml");
        match (request.method.as_str(), selected) {
            // The response cannot be streamed, so a watch ends after the changes up to now.
            ("GET", _) if query.contains_key("watch") => {
                let seen = query.get("resourceVersion").and_then(|version| version.parse().ok()).unwrap_or(0);
                let named = query.get("fieldSelector").and_then(|field| field.strip_prefix("metadata.name="));
                let new = self.versions.iter().skip(seen).filter(|(key, object)| {
                    is_selected(key) && has_labels(object) && named.is_none_or(|name| name == key[2])
                });
                let lines =
                    new.map(|(_, object)| json!({"type": "MODIFIED", "object": object}).to_string() + "\n");
                ResponseTemplate::new(200)
                    .set_body_string(String::from_iter(lines))
                    .set_delay(Duration::from_millis(300))
            }
            ("GET", Some(selected)) => reply(200, selected),
            ("POST", Some(_)) if name.is_some() => failure(409, "AlreadyExists"),
            (method, None) if method != "POST" && !is_apply => failure(404, "NotFound"),
            (_, selected) if query.contains_key("dryRun") || !body["dryRun"].is_null() => {
                let mut changed = selected.unwrap_or_default();
                merge(&mut changed, &body);
                reply(200, changed)
            }
            (method, selected) => {
                self.writes.push(format!("{method} {}", key.join("/")));
                if method != "DELETE" {
                    return reply(200, self.put(key, &body));
                }
                self.objects.retain(|other, _| {
                    !found.contains_key(other) && (key[0] != "namespaces" || other[1] != key[2])
                });
                reply(200, selected.unwrap_or_default())
            }
        }
    }
}

/// The aggregated discovery document of the core group, or of the others.
fn discovery(is_core: bool) -> Value {
    let mut groups: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for (group, kind) in KINDS.into_iter().filter(|(group, _)| group.is_empty() == is_core) {
        groups.entry(group).or_default().push(json!({
            "resource": resource(kind),
            "singularResource": kind.to_lowercase(),
            "responseKind": {"group": group, "version": "v1", "kind": kind},
            "scope": if ["Namespace", "Node", "PersistentVolume"].contains(&kind) { "Cluster" } else { "Namespaced" },
            "verbs": ["get", "list", "watch", "create", "patch", "delete"],
        }));
    }
    let items = groups.iter().map(|(group, resources)| json!({"metadata": {"name": group}, "versions": [{"version": "v1", "resources": resources}]}));
    json!({"kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "items": Vec::from_iter(items)})
}
