//! The applications whose checks are in `recorded/`. To update a recording, run `recoup check` on the
//! application and copy the run's `events.jsonl.zst`.

use recoup_model::suite::ApplicationFile;
use serde_json::{Value, json};

/// A recorded application, which runs as a Deployment named `operator`.
#[derive(Clone, Copy)]
pub struct RecordedApp {
    pub recording: &'static str,
    pub namespace: &'static str,
    pub replicas: u32,
    /// The kind and name of each sample custom resource.
    pub samples: &'static [(&'static str, &'static str)],
}

const fn operator(recording: &'static str, namespace: &'static str) -> RecordedApp {
    RecordedApp { recording, namespace, replicas: 1, samples: &[("Widget", "a")] }
}

/// An operator whose watch thread exits at the first error.
pub const DEAD_WATCH: RecordedApp = operator("dead-watch", "e01");
/// A correct operator whose Widgets stay in the phase Provisioning for a while before they become Ready.
pub const SLOW_OPERATOR: RecordedApp = operator("slow-operator", "e02");
/// An operator whose former leader keeps writing while it shuts down.
pub const TWO_LEADERS: RecordedApp =
    RecordedApp { replicas: 2, samples: &[], ..operator("two-leaders", "e03") };
/// A correct operator whose CRD allows only one Widget.
pub const SINGLETON: RecordedApp =
    RecordedApp { samples: &[("Widget", "cluster")], ..operator("singleton", "e04") };
/// A controller that polls instead of watching, and whose loop exits at the first error.
pub const DEAD_POLLER: RecordedApp = RecordedApp { samples: &[], ..operator("dead-poller", "e05") };
/// An operator that creates a ConfigMap with `generateName`. Its manifests begin with custom resources that
/// it does not watch.
pub const DUPLICATE: RecordedApp = RecordedApp {
    samples: &[("Certificate", "tls"), ("Issuer", "ca"), ("Widget", "a")],
    ..operator("duplicate", "e06")
};
/// An operator that regenerates a Secret at each start, and counts its attempts in the status.
pub const NEW_PASSWORD: RecordedApp = operator("new-password", "password");
/// An operator that resizes a Widget by deleting one ConfigMap and then patching another. If the first
/// ConfigMap is already gone, it skips the patch.
pub const HALF_RESIZE: RecordedApp = operator("half-resize", "resize");
/// An operator that remembers reconciled Widgets by name instead of by UID.
pub const BY_NAME: RecordedApp = operator("by-name", "byname");
/// An operator that is ready but never reaches the API server, because a NetworkPolicy blocks DNS.
pub const CUT_OFF: RecordedApp = RecordedApp { samples: &[], ..operator("cut-off", "gadgets") };
/// An operator that writes a default into a ConfigMap if it cannot read its settings.
pub const WRONG_DEFAULT: RecordedApp = operator("wrong-default", "e19");
/// An operator that reconciles Widgets, and watches Gadgets without reconciling them.
pub const DEAD_CONTROLLER: RecordedApp =
    RecordedApp { samples: &[("Widget", "a"), ("Gadget", "g")], ..operator("dead-controller", "e20") };
/// An operator that ignores some Widgets.
pub const FLAKY: RecordedApp = operator("flaky", "flaky");
/// A correct operator with a Lease in kube-system. Each new container writes once before leader election.
pub const CORRECT_LEADER: RecordedApp =
    RecordedApp { replicas: 2, samples: &[], ..operator("sound-leader", "soundlead") };

impl RecordedApp {
    pub fn application(self) -> ApplicationFile {
        let namespace = self.namespace;
        let template = json!({"metadata": {"labels": {"app": "operator"}}, "spec": {"volumes": [{"name": "data", "emptyDir": {}}]}});
        let mut objects: Vec<Value> = vec![json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "operator", "namespace": namespace},
            "spec": {"replicas": self.replicas, "template": template},
        })];
        objects.extend(self.samples.iter().map(|(kind, name)| {
            json!({
                "apiVersion": format!("{namespace}.example.com/v1"), "kind": kind,
                "metadata": {"name": name, "namespace": namespace}, "spec": {"size": 1},
            })
        }));
        let file = json!({
            "apiVersion": "recoup/v1", "kind": "Application", "metadata": {"name": namespace},
            "spec": {"setup": [{"apply": {"objects": objects}}]},
        });
        ApplicationFile::load("app.yaml", &file.to_string()).unwrap()
    }
}
