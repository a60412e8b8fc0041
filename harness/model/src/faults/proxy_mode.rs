//! Changes kube-proxy's mode on all nodes by pointing its DaemonSet at a modified copy of its ConfigMap.
//!
//! On startup, kube-proxy removes the rules of other modes. However, iptables mode does not remove ipvs
//! rules, so a switch to ipvs could not be undone cleanly.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Effect, EvidenceCheck, Fault, Injection, InjectionError, Site, apply::create, patch::Patching};
use crate::{
    action::{KubeProxyMode, NodeAction},
    actions::{ApiAction, Change, Part, PatchKind},
    cluster::objects::ObjectRef,
    time::Span,
};

/// kubeadm's name for the DaemonSet, the ConfigMap and the ConfigMap's volume.
const OWN: &str = "kube-proxy";
/// The ConfigMap with the changed settings.
const CHANGED: &str = "recoup-kube-proxy";
/// The timeout per node for kube-proxy to switch modes. The pods restart one at a time.
const LIMIT: Duration = Duration::from_secs(30);

/// A setup step that changes kube-proxy's mode.
pub struct ProxyModeChange(pub KubeProxyMode);

fn object(kind: &str, name: &str) -> ObjectRef {
    ObjectRef::namespaced("kube-system", kind, name)
}

/// The DaemonSet fields that mount the ConfigMap `name`.
fn reading(name: &str) -> Value {
    json!({ "spec": { "template": { "spec": { "volumes": [{ "name": OWN, "configMap": { "name": name } }] } } } })
}

fn patching() -> Patching {
    Patching {
        object: object("DaemonSet.apps", OWN),
        part: Part::Whole,
        patch: reading(CHANGED),
        kind: PatchKind::Strategic,
    }
}

impl ProxyModeChange {
    /// Undoes a change made by release 0.1.0, which recorded neither the DaemonSet's state nor a label.
    pub(crate) fn legacy_undo() -> Vec<ApiAction> {
        let change = Change::between(&reading(OWN), &reading(CHANGED));
        vec![
            ApiAction::Restore { object: patching().object, part: Part::Whole, uid: None, change },
            ApiAction::Remove { object: object("ConfigMap", CHANGED), mark: None, with_dependents: false },
        ]
    }

    fn works(&self, site: &Site<'_>) -> Vec<EvidenceCheck> {
        let within: Duration = site.nodes.iter().map(|_| LIMIT).sum();
        let check = |node: &str| {
            let mode = self.0.to_string();
            let check = format!("kube-proxy on {node} runs in {mode} mode");
            EvidenceCheck::new(node, check, NodeAction::ReadProxyStatus, within, move |seen| {
                seen.proxy
                    .as_ref()
                    .is_some_and(|work| work.synced.is_some() && work.mode.as_ref() == Some(&mode))
            })
        };
        site.nodes.iter().map(|node| check(&node.name)).collect()
    }
}

impl Fault for ProxyModeChange {
    fn effects(&self) -> Vec<Effect> {
        Vec::new()
    }

    fn describe(&self, _nodes: &str) -> String {
        format!("kube-proxy in {} mode", self.0)
    }

    fn reads(&self, _site: &Site<'_>) -> Vec<ApiAction> {
        vec![ApiAction::Get { object: object("ConfigMap", OWN), part: Part::Whole }, patching().dry_run()]
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let [settings, tried] = site.found else {
            return Err(InjectionError::MissingReads);
        };
        let mut data = settings.found.now.as_ref().map(|map| map["data"].clone()).unwrap_or_default();
        let config = data["config.conf"].as_str().ok_or(InjectionError::MissingProxyConfig)?;
        let mode = format!("mode: {}", self.0);
        if config.lines().any(|line| line == mode) {
            return Ok(Injection { checks: self.works(site), ..Injection::default() });
        }
        let reads_own = Change::between(&reading(CHANGED), &reading(OWN));
        if !tried.found.now.as_ref().is_some_and(|daemons| reads_own.is_in(daemons)) {
            return Err(InjectionError::UnusedProxyConfig);
        }
        let others: Vec<&str> = config.lines().filter(|line| !line.starts_with("mode:")).collect();
        data["config.conf"] = format!("{}\n{mode}\n", others.join("\n")).into();
        let copy =
            json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": CHANGED }, "data": data });
        let (creation, removal) = create(site, &object("ConfigMap", CHANGED), &copy, Span(LIMIT));
        let mut injection = patching().injection(site, tried, "changed")?;
        injection.actions.insert(0, creation);
        injection.undo.insert(0, removal);
        Ok(Injection { checks: self.works(site), ..injection })
    }
}
