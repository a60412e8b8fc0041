//! The programs whose checks are in `recorded`. To record one again, keep the `events.jsonl.zst` of its `recoup check`.

use recoup_model::suite::ApplicationFile;
use serde_json::{Value, json};

/// A Deployment with the name `operator`.
#[derive(Clone, Copy)]
pub struct Program {
    pub recording: &'static str,
    pub namespace: &'static str,
    pub replicas: u32,
    /// The kinds and the names of its custom resources.
    pub samples: &'static [(&'static str, &'static str)],
}

const fn operator(recording: &'static str, namespace: &'static str) -> Program {
    Program { recording, namespace, replicas: 1, samples: &[("Widget", "a")] }
}

/// The thread with its watch dies at the first error.
pub const DEAD_WATCH: Program = operator("dead-watch", "e01");
/// Sound. A Widget is Provisioning for some time, and then Ready.
pub const SLOW_OPERATOR: Program = operator("slow-operator", "e02");
/// A former leader goes on writing while it shuts down.
pub const TWO_LEADERS: Program = Program { replicas: 2, samples: &[], ..operator("two-leaders", "e03") };
/// Sound. Its CRD allows only one Widget.
pub const SINGLETON: Program = Program { samples: &[("Widget", "cluster")], ..operator("singleton", "e04") };
/// It has no watch, and its loop dies at the first error.
pub const DEAD_POLLER: Program = Program { samples: &[], ..operator("dead-poller", "e05") };
/// It creates a ConfigMap with `generateName`. Its manifests begin with custom resources that it does not watch.
pub const DUPLICATE: Program = Program {
    samples: &[("Certificate", "tls"), ("Issuer", "ca"), ("Widget", "a")],
    ..operator("duplicate", "e06")
};
/// It generates a Secret again at each start, and counts its attempts in the status.
pub const NEW_PASSWORD: Program = operator("new-password", "password");
/// For another size, it deletes one ConfigMap and then changes a second one. Without the first, it forgets the second.
pub const HALF_RESIZE: Program = operator("half-resize", "resize");
/// It knows the Widgets that it has handled by their names, and not by their UIDs.
pub const BY_NAME: Program = operator("by-name", "byname");
/// It is ready, but its NetworkPolicy forbids DNS, so it never reaches the API.
pub const CUT_OFF: Program = Program { samples: &[], ..operator("cut-off", "gadgets") };
/// If it cannot read its settings, it writes a default into a ConfigMap.
pub const WRONG_DEFAULT: Program = operator("wrong-default", "e19");
/// It reconciles Widgets, and only watches Gadgets.
pub const DEAD_CONTROLLER: Program =
    Program { samples: &[("Widget", "a"), ("Gadget", "g")], ..operator("dead-controller", "e20") };
/// It ignores some Widgets.
pub const FLAKY: Program = operator("flaky", "flaky");
/// Sound. Its Lease is in kube-system, and a new container writes once before the election.
pub const SOUND_LEADER: Program =
    Program { replicas: 2, samples: &[], ..operator("sound-leader", "soundlead") };

impl Program {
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
