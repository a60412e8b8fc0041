//! A controller that does nothing at all, for example because it cannot reach the API. No fault can harm it, so its
//! trials would all pass.

use recoup_model::cluster::json::{items, text};
use serde_json::Value;

use crate::{
    Knowledge,
    manifests::{Manifest, Workload, without_group},
};

impl Knowledge {
    /// Doubts an application that follows nothing and reacts to nothing, although its RBAC rules are those of a controller.
    pub(super) fn doubt_idleness(&mut self) {
        let has_exercise = self.file.spec.exercise.is_some() || !self.exercise.is_empty();
        if has_exercise || self.unseen.is_some() || !self.follows_nothing() || !self.doubts.is_empty() {
            return;
        }
        let manifests = Manifest::all(&self.file.spec.setup);
        let idle = self.workloads.iter().find(|(workload, _)| self.should_watch(workload, &manifests));
        let Some((workload, _)) = idle else { return };
        self.doubt(format!(
            "{} has the permissions of a controller but watches nothing, so nothing shows that it works; see whether \
             it can reach the API and DNS, or write `exercise: []` into the Application file if it need not",
            workload.name
        ));
    }

    fn should_watch(&self, workload: &Workload, manifests: &[Manifest]) -> bool {
        let mut custom = self.samples.iter().filter(|sample| sample.is_custom);
        if workload.is_local {
            return custom.next().is_some();
        }
        let resources = watchable(workload, manifests);
        if self.served().next().is_none() {
            return !resources.is_empty();
        }
        // A server may have permissions for a feature that is switched off.
        custom.any(|sample| resources.contains(&without_group(&sample.object.kind)))
    }
}

/// The resources that the roles in the manifests let a workload's ServiceAccount watch.
fn watchable<'m>(workload: &Workload, manifests: &'m [Manifest]) -> Vec<&'m str> {
    let account = workload.template["spec"]["serviceAccountName"].as_str().unwrap_or("default");
    let is_account = |subject: &Value| subject["kind"] == "ServiceAccount" && subject["name"] == account;
    let mut resources = Vec::new();
    for binding in manifests.iter().filter(|manifest| items(&manifest.value["subjects"]).any(is_account)) {
        let kind = text(&binding.value["roleRef"]["kind"]);
        let name = text(&binding.value["roleRef"]["name"]);
        let roles = manifests.iter().filter(|role| role.is(kind) && role.object.name == name);
        for rule in roles.flat_map(|role| items(&role.value["rules"])) {
            if items(&rule["verbs"]).any(|verb| verb == "watch" || verb == "*") {
                resources.extend(items(&rule["resources"]).map(text));
            }
        }
    }
    resources
}
