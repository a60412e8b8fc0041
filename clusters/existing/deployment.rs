//! The manifests that run `recoup watch` inside a cluster.

use std::collections::BTreeMap;

use recoup_model::{hash, yaml};
use serde_json::{Value, json};

use crate::kubernetes::permissions::Permissions;

/// The name of the namespace, ServiceAccount, roles, Deployment, Service and Secret.
pub const NAME: &str = "recoup-watch";
/// The port that serves the Prometheus metrics.
pub const PORT: u16 = 9300;
/// The pod's `terminationGracePeriodSeconds`: long enough for an undo that has to wait for the API server.
const GRACE: u32 = 180;

/// The settings of a Deployment that runs `recoup watch`.
pub struct WatchDeployment<'a> {
    /// The image of recoup.
    pub image: &'a str,
    /// The container's arguments.
    pub words: Vec<String>,
    /// The files in `/suites`, by name.
    pub files: BTreeMap<String, String>,
    /// Environment variables, which go into a Secret.
    pub secrets: BTreeMap<&'a str, &'a str>,
    /// The RBAC permissions that the experiments need.
    pub permissions: Permissions,
    /// The maximum total size of the run records, in bytes.
    pub max_size: u64,
}

impl WatchDeployment<'_> {
    /// Renders all objects as multi-document YAML for `kubectl apply`.
    pub fn manifests(self) -> String {
        let WatchDeployment { image, words, files, secrets, mut permissions, max_size } = self;
        permissions.add(Some(NAME), "configmaps", None, &["get"]);
        permissions.add(Some(NAME), "configmaps", Some("state"), &["patch"]);
        // The hash goes into the pod template, so that changed files or secrets trigger a rollout.
        let version = hash::stable(0, &json!([files, secrets]).to_string());
        let mut all = vec![
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": NAME } }),
            object("v1", "ServiceAccount", NAME, json!({})),
        ];
        all.extend(permissions.manifests(NAME));
        all.extend([
            object("v1", "ConfigMap", "suites", json!({ "data": files })),
            object("v1", "ConfigMap", "state", json!({})),
            object("v1", "Secret", NAME, json!({ "stringData": secrets })),
            object("v1", "Service", NAME, json!({ "spec": { "selector": { "app": NAME }, "ports": [{ "name": "metrics", "port": PORT }] } })),
            deployment(image, &words, version, max_size),
        ]);
        all.iter().map(|manifest| format!("---\n{}", yaml::write(manifest))).collect()
    }
}

fn object(version: &str, kind: &str, name: &str, mut fields: Value) -> Value {
    (fields["apiVersion"], fields["kind"]) = (json!(version), json!(kind));
    fields["metadata"] = json!({ "name": name, "namespace": NAME });
    fields
}

fn deployment(image: &str, words: &[String], version: u64, max_size: u64) -> Value {
    let container = json!({
        "name": "watch", "image": image, "args": words,
        "envFrom": [{ "secretRef": { "name": NAME } }],
        "ports": [{ "name": "metrics", "containerPort": PORT }],
        "readinessProbe": { "tcpSocket": { "port": "metrics" } },
        // No CPU limit, because throttled probes would look like a slow cluster.
        "resources": { "requests": { "cpu": "250m", "memory": "100Mi" }, "limits": { "memory": "512Mi" } },
        "securityContext": { "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": { "drop": ["ALL"] } },
        "volumeMounts": [{ "name": "suites", "mountPath": "/suites" }, { "name": "runs", "mountPath": "/runs" }],
    });
    let annotations = json!({
        "recoup.dev/configuration": format!("{version:x}"), "prometheus.io/scrape": "true", "prometheus.io/port": PORT.to_string(),
    });
    // Leave headroom: exceeding `sizeLimit` evicts the pod, and a round is written before older ones are
    // deleted.
    let room = format!("{}Mi", max_size.div_ceil(1 << 20) + 100);
    let pod = json!({
        "serviceAccountName": NAME, "terminationGracePeriodSeconds": GRACE, "enableServiceLinks": false,
        "securityContext": { "runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": { "type": "RuntimeDefault" } },
        "containers": [container],
        "volumes": [{ "name": "suites", "configMap": { "name": "suites" } }, { "name": "runs", "emptyDir": { "sizeLimit": room } }],
    });
    let labels = json!({ "app": NAME });
    let template = json!({ "metadata": { "labels": labels, "annotations": annotations }, "spec": pod });
    object(
        "apps/v1",
        "Deployment",
        NAME,
        json!({ "spec": { "selector": { "matchLabels": labels }, "template": template } }),
    )
}
