//! The objects that a request load has created.

use std::time::{Duration, Instant};

use recoup_action::action::ActionReport;
use recoup_node::{LOAD_LABEL, LOAD_NAMESPACE};
use serde_json::{Value, json};

use crate::{
    etcd::{self, LOCAL},
    node::{Node, Result},
};

/// How long to wait until the namespace is gone.
const TIMEOUT: Duration = Duration::from_secs(4);
/// The same for a namespace with Services. On a machine with two cores, 12 of them are removed per second.
const SERVICES_TIMEOUT: Duration = Duration::from_secs(90);

/// Sends a request to the API server with the administrator's certificate; none if there is no such object.
fn request(node: &Node, verb: &str, path: &str) -> Result<Option<Value>> {
    let config = ["--kubeconfig", "/etc/kubernetes/admin.conf", "--request-timeout", "60s"];
    match node.run("kubectl", &[config.as_slice(), &[verb, "--raw", path]].concat()) {
        Ok(text) => Ok(Some(serde_json::from_str(&text).unwrap_or_default())),
        Err(error) if error.contains("(NotFound)") => Ok(None),
        Err(error) => Err(error),
    }
}

/// Removes only what a load created: a namespace of this name without recoup's label belongs to somebody else. The
/// ConfigMaps are deleted first, because deleting them with their namespace needs a working controller-manager. Then
/// waits until the namespace is gone, so that the cost falls into this step; but only briefly, because an empty
/// namespace affects only the next load, which waits for it too.
pub fn clear(node: &Node) -> Result<ActionReport> {
    let namespace = format!("/api/v1/namespaces/{LOAD_NAMESPACE}");
    let Some(found) = request(node, "get", &namespace)? else { return Ok(ActionReport::default()) };
    let is_active = found["status"]["phase"] == "Active";
    let is_ours = found["metadata"]["labels"]["app.kubernetes.io/managed-by"] == "recoup";
    let label = LOAD_LABEL.replace('/', "%2F");
    let services = request(node, "get", &format!("{namespace}/services?limit=1"))?;
    let has_services = services.is_some_and(|list| list["items"][0].is_object());
    let (limit, period) = if has_services { (SERVICES_TIMEOUT, 2000) } else { (TIMEOUT, 500) };
    request(node, "delete", &format!("{namespace}/configmaps?labelSelector={label}"))?;
    if is_active && !is_ours {
        return Ok(ActionReport::default());
    }
    request(node, "delete", &namespace)?;
    let began = Instant::now();
    while request(node, "get", &namespace).is_ok_and(|found| found.is_some()) && began.elapsed() < limit {
        node.pause(Duration::from_millis(period));
    }
    Ok(ActionReport { changed: is_active, ..ActionReport::default() })
}

/// True if the namespace exists and is not being deleted. The node's own etcd member says so, without an API server; if it
/// does not answer soon, or has no quorum, the answer is false.
pub fn is_active(node: &Node) -> bool {
    let object = || {
        let key = json!({ "key": etcd::encode(node, &format!("/registry/namespaces/{LOAD_NAMESPACE}"))? });
        let (_, answer) = etcd::send(node, &format!("{LOCAL}/v3/kv/range"), Some(&key), 2)?;
        let answer: Value = serde_json::from_str(&answer).unwrap_or_default();
        node.run_with_input("base64", &["--decode"], answer["kvs"][0]["value"].as_str().unwrap_or_default())
    };
    object().is_ok_and(|object| object.contains("Active"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::Lab;

    #[test]
    fn a_namespace_is_active_only_if_etcd_says_so() {
        let is_active = |script: &str| {
            let lab = Lab::new();
            lab.command("curl", script);
            is_active(&lab.node)
        };
        let answer = |phase: &str| {
            let value = etcd::encode(&Node::this(), &format!("k8s\0 {phase}\x1a")).unwrap();
            format!(
                r#"case "$* $(cat)" in
                    *'--max-time 2 '*'{{"key":"L3JlZ2lzdHJ5L25hbWVzcGFjZXMvcmVjb3VwLWxvYWQ="}}') printf '{{"kvs": [{{"value": "{value}"}}], "count": "1"}}\n200' ;;
                esac"#
            )
        };
        assert!(is_active(&answer("Active")) && !is_active(&answer("Terminating")));
        assert!(!is_active(r#"printf '{"header":{"revision":"7"}}\n200'"#), "there is none");
        assert!(!is_active("echo 'curl: (28) it took too long' >&2; exit 28"));
    }

    /// A node with a `kubectl` that logs its requests; the namespace is gone once it was deleted.
    fn lab(namespace: &str) -> Lab {
        let lab = Lab::new();
        lab.write("/namespace", namespace);
        let kubectl = r#"shift 4; echo "$1 $3" >> "$LAB/asked"
            if [ ! -e "$LAB/namespace" ]; then echo 'Error from server (NotFound): no such namespace' >&2; exit 1; fi
            case "$1 $3" in
                'get '*) cat "$LAB/namespace" ;;
                'delete '*/recoup-load) rm "$LAB/namespace" ;;
            esac"#;
        lab.command("kubectl", kubectl);
        lab
    }

    #[test]
    fn only_what_a_load_created_is_removed() {
        let namespace = |labels: &str, phase: &str| {
            format!(r#"{{"metadata":{{"labels":{{{labels}}}}},"status":{{"phase":"{phase}"}}}}"#)
        };
        let ours = r#""app.kubernetes.io/managed-by":"recoup""#;
        let active = lab(&namespace(ours, "Active"));
        assert!(clear(&active.node).unwrap().changed && !clear(&active.node).unwrap().changed);
        let asked = active.asked();
        let objects = "delete /api/v1/namespaces/recoup-load/configmaps?labelSelector=recoup.dev%2Fload\n";
        assert!(asked.contains(&format!("{objects}delete /api/v1/namespaces/recoup-load\n")), "{asked}");
        assert!(!clear(&lab(&namespace(ours, "Terminating")).node).unwrap().changed);
        let foreign = lab(&namespace("", "Active"));
        assert!(!clear(&foreign.node).unwrap().changed);
        assert!(foreign.asked().contains(objects) && foreign.node.path("/namespace").exists());
        let broken = Lab::new();
        broken.command("kubectl", "echo 'connection refused' >&2; exit 1");
        assert!(clear(&broken.node).unwrap_err().contains("connection refused"));
    }
}
