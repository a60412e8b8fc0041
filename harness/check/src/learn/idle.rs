//! Detects a controller that does nothing, for example because it cannot reach the API server. No fault
//! affects such a controller, so all trials would pass.

use crate::{
    AppModel,
    manifests::{Manifest, Workload, without_group},
    rbac::{Account, EVERY_RESOURCE},
};

impl AppModel {
    /// Makes the check inconclusive if a workload has the RBAC permissions of a controller, but neither
    /// watches nor polls.
    pub(super) fn flag_inactive_controller(&mut self) {
        let reacts_without_watch = self.follows_nothing() && !self.exercise.is_empty();
        let is_exercised = self.file.spec.exercise.is_some() || reacts_without_watch;
        if is_exercised || self.unseen.is_some() || !self.inconclusive_reasons.is_empty() {
            return;
        }
        let manifests = Manifest::all(&self.file.spec.setup);
        let mut idle = self.workloads.iter().filter(|(_, seen)| seen.follows_nothing());
        let Some((workload, _)) = idle.find(|(workload, _)| self.should_watch(workload, &manifests)) else {
            return;
        };
        self.mark_inconclusive(format!(
            "the workload {} has the permissions of a controller but watches nothing, so nothing shows \
             that it works; verify that it can reach the API server and DNS, or set `spec.exercise` in the \
             Application file",
            workload.name
        ));
    }

    fn should_watch(&self, workload: &Workload, manifests: &[Manifest]) -> bool {
        if workload.is_local {
            return self.unfollowed_kinds().next().is_some();
        }
        let account = Account::of(workload);
        let mut working = self.workloads.iter().filter(|(_, seen)| !seen.follows_nothing());
        if working.any(|(other, _)| Account::of(other) == account) {
            return false;
        }
        let resources = account.watchable(manifests);
        if self.follows_nothing() && self.served().next().is_none() {
            return !resources.is_empty();
        }
        // A server or a helper may have permissions for a feature that is switched off.
        let may_watch_all = resources.contains(&EVERY_RESOURCE);
        self.unfollowed_kinds().any(|kind| {
            resources.contains(&without_group(kind)) || (may_watch_all && has_crd(kind, manifests))
        })
    }

    /// The kinds of the sample custom resources that no workload watches or polls.
    fn unfollowed_kinds(&self) -> impl Iterator<Item = &str> {
        let custom = self.samples.iter().filter(|sample| sample.is_custom);
        let kinds = custom.map(|sample| sample.object.kind.as_str());
        kinds.filter(|kind| !self.follows(without_group(kind)))
    }
}

fn has_crd(kind: &str, manifests: &[Manifest]) -> bool {
    manifests.iter().any(|crd| crd.is("CustomResourceDefinition") && crd.object.name == kind)
}

#[cfg(test)]
mod tests {
    use recoup_model::suite::ApplicationFile;
    use serde_json::json;

    use super::*;
    use crate::{Ownership, learn::behaviour::Watched};

    const APPLICATION: &str = "
apiVersion: recoup/v1
kind: Application
metadata: {name: a}
spec:
  setup:
    - apply:
        objects:
          - apiVersion: apps/v1
            kind: Deployment
            metadata: {name: operator, namespace: a}
            spec: {template: {spec: {serviceAccountName: operator}}}
          - apiVersion: apps/v1
            kind: Deployment
            metadata: {name: helper, namespace: a}
            spec: {template: {spec: {serviceAccountName: helper}}}
          - apiVersion: apiextensions.k8s.io/v1
            kind: CustomResourceDefinition
            metadata: {name: widgets.example.com}
          - apiVersion: example.com/v1
            kind: Widget
            metadata: {name: sample, namespace: a}
          - apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: reader, namespace: a}
            rules: [{resources: [widgets], verbs: [watch]}]
          - apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: binding, namespace: a}
            roleRef: {kind: Role, name: reader}
            subjects: [{kind: ServiceAccount, name: operator}]
";
    const WILDCARD: (&str, &str) = ("[widgets]", "['*']");

    /// The application after some replacements in its text.
    fn application(edits: &[(&str, &str)]) -> AppModel {
        let text = edits.iter().fold(APPLICATION.to_owned(), |text, (from, to)| text.replace(from, to));
        AppModel::of(ApplicationFile::load("a.yaml", &text).unwrap(), Ownership::Own).unwrap()
    }

    fn is_inconclusive(mut known: AppModel) -> bool {
        known.flag_inactive_controller();
        known.inconclusive_reasons.iter().any(|reason| reason.contains("operator has the permissions"))
    }

    #[test]
    fn a_server_must_watch_only_its_own_custom_resources() {
        let server = |edits: &[(&str, &str)]| {
            let mut known = application(edits);
            known.streams =
                serde_json::from_value(json!({"web": {"http": {"service": "a/web", "port": 80}}})).unwrap();
            known
        };
        assert!(is_inconclusive(server(&[])));
        assert!(is_inconclusive(server(&[WILDCARD])));
        assert!(is_inconclusive(server(&[("Role, name: reader", "ClusterRole, name: cluster-admin")])));
        assert!(!is_inconclusive(server(&[("[widgets]", "[pods]")])));
        assert!(!is_inconclusive(server(&[WILDCARD, ("kind: Widget", "kind: Certificate")])));
    }

    #[test]
    fn a_working_controller_explains_an_idle_one_only_with_its_kind_or_its_account() {
        let beside = |resource: &str, edits: &[(&str, &str)]| {
            let mut known = application(edits);
            let watched = Watched { count: 1, timeout: None, since: Default::default(), is_standing: true };
            known.workloads[1].1.watches.insert(resource.to_owned(), watched);
            known
        };
        assert!(is_inconclusive(beside("pods", &[])));
        assert!(!is_inconclusive(beside("widgets", &[])));
        assert!(!is_inconclusive(beside("pods", &[("AccountName: helper", "AccountName: operator")])));
        assert!(!is_inconclusive(beside("pods", &[("[widgets]", "[secrets]")])));
    }

    #[test]
    fn accounts_and_roles_of_other_namespaces_do_not_count() {
        assert!(is_inconclusive(application(&[])));
        assert!(!is_inconclusive(application(&[("reader, namespace: a", "reader, namespace: b")])));
        assert!(!is_inconclusive(application(&[("name: operator}]", "name: operator, namespace: b}]")])));
    }

    #[test]
    fn a_local_process_must_watch_if_there_is_a_custom_resource() {
        let mut known = application(&[]);
        known.workloads[0].0 = Workload::local("operator");
        assert!(is_inconclusive(known.clone()));
        known.samples.clear();
        assert!(!is_inconclusive(known));
    }
}
