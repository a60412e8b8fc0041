//! What the roles in an application's manifests allow its ServiceAccounts.

use recoup_model::cluster::json::{items, text};
use serde_json::Value;

use crate::manifests::{Manifest, Workload};

/// The wildcard among the `resources` of a rule.
pub(crate) const EVERY_RESOURCE: &str = "*";

/// A ServiceAccount.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Account<'w> {
    namespace: &'w str,
    name: &'w str,
}

impl<'w> Account<'w> {
    /// The ServiceAccount of a workload's pods.
    pub fn of(workload: &'w Workload) -> Account<'w> {
        let name = workload.template["spec"]["serviceAccountName"].as_str().unwrap_or("default");
        Account { namespace: &workload.pods.namespace, name }
    }

    /// The resources that the ServiceAccount may watch. Of the built-in roles, only `cluster-admin` is
    /// recognized.
    pub fn watchable<'m>(&self, manifests: &'m [Manifest]) -> Vec<&'m str> {
        let mut resources = Vec::new();
        for binding in manifests.iter().filter(|binding| self.is_subject_of(binding)) {
            let reference = &binding.value["roleRef"];
            if reference["kind"] == "ClusterRole" && reference["name"] == "cluster-admin" {
                resources.push(EVERY_RESOURCE);
            }
            let roles = manifests.iter().filter(|role| refers_to(binding, role));
            for rule in roles.flat_map(|role| items(&role.value["rules"])) {
                if items(&rule["verbs"]).any(|verb| verb == "watch" || verb == "*") {
                    resources.extend(items(&rule["resources"]).map(text));
                }
            }
        }
        resources
    }

    fn is_subject_of(&self, binding: &Manifest) -> bool {
        let is_account = |subject: &Value| {
            let namespace = subject["namespace"].as_str().unwrap_or(binding.namespace());
            subject["kind"] == "ServiceAccount" && subject["name"] == self.name && namespace == self.namespace
        };
        items(&binding.value["subjects"]).any(is_account)
    }
}

fn refers_to(binding: &Manifest, role: &Manifest) -> bool {
    let reference = &binding.value["roleRef"];
    let is_in_scope = role.is("ClusterRole") || role.namespace() == binding.namespace();
    is_in_scope && role.is(text(&reference["kind"])) && reference["name"] == role.object.name
}
