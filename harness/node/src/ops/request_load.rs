//! Detects whether a request load has left its namespace behind.

use recoup_node::LOAD_NAMESPACE;
use serde_json::{Value, json};

use crate::{
    etcd::{self, LOCAL},
    node::Node,
};

/// Whether the load's namespace exists and is not terminating. Queries the node's etcd member, so no API
/// server is needed. Returns `false` if the member has no quorum or does not respond within 2 s.
pub fn is_active(node: &Node) -> bool {
    let object = || {
        let key = json!({ "key": etcd::encode(node, &format!("/registry/namespaces/{LOAD_NAMESPACE}"))? });
        let (_, response) = etcd::send(node, &format!("{LOCAL}/v3/kv/range"), Some(&key), 2)?;
        let response: Value = serde_json::from_str(&response).unwrap_or_default();
        node.run_with_input("base64", &["--decode"], response["kvs"][0]["value"].as_str().unwrap_or_default())
    };
    object().is_ok_and(|object| object.contains("Active"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    #[test]
    fn a_namespace_is_active_only_if_etcd_says_so() {
        let is_active = |script: &str| {
            let fake = FakeNode::new();
            fake.command("curl", script);
            is_active(&fake.node)
        };
        let response = |phase: &str| {
            let value = etcd::encode(&Node::this(), &format!("k8s\0 {phase}\x1a")).unwrap();
            format!(
                r#"case "$* $(cat)" in
                    *'--max-time 2 '*'{{"key":"L3JlZ2lzdHJ5L25hbWVzcGFjZXMvcmVjb3VwLWxvYWQ="}}') printf '{{"kvs": [{{"value": "{value}"}}], "count": "1"}}\n200' ;;
                esac"#
            )
        };
        assert!(is_active(&response("Active")) && !is_active(&response("Terminating")));
        assert!(!is_active(r#"printf '{"header":{"revision":"7"}}\n200'"#), "the namespace does not exist");
        assert!(!is_active("echo 'curl: (28) it took too long' >&2; exit 28"));
    }
}
