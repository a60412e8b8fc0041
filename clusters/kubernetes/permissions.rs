//! Computes the minimal RBAC permissions that a set of plans needs on an existing cluster.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::{
    actions::{ApiAction, Part},
    cluster::{
        client::Client,
        digest::Collection,
        function::ClusterFunction,
        objects::{ObjectRef, PodSelector},
        observation::LEASES,
    },
    faults::{Apply, Delete, Patch, Scale, Step, Target},
    history::Resource,
    plan::Plan,
    state::canaries,
    streams::{CleanUp, Destination, Settings, StreamSpec},
    suite::SetupStep,
};
use serde_json::{Value, json};

use super::{
    objects::namespace,
    observe::{declared::check_consent, functions},
    workload::names::NAMESPACE,
};
use crate::{ClusterError, Objects, cluster::LOAD_NAMESPACE};

/// The pods that recoup may run in its own namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum OwnPods {
    /// No pods.
    #[default]
    None,
    /// The echo pods and the sender pods.
    Workload,
    /// The echo pods, the sender pods, and a privileged agent on every node.
    Agents,
}

/// The API group, the resource and the optional resource name of an RBAC rule.
type RuleTarget = (String, String, Option<String>);

/// RBAC permissions: the verbs for each namespace and resource. Permissions without a namespace apply
/// cluster-wide.
#[derive(Debug, Default)]
pub struct Permissions(BTreeMap<Option<String>, BTreeMap<RuleTarget, BTreeSet<&'static str>>>);

pub(super) const SYSTEM: Option<&str> = Some("kube-system");
pub(super) const OWN: Option<&str> = Some(NAMESPACE);
const LEASE: &str = "leases.coordination.k8s.io";
const DEPLOYMENT: &str = "deployments.apps";
const RBAC: &str = "rbac.authorization.k8s.io";
/// The verbs that recoup needs to manage its own objects.
pub(super) const MANAGE: &[&str] = &["get", "list", "create", "patch", "delete"];

/// The arguments of [`Permissions::add`], as a constant.
pub struct Permission {
    namespace: Option<&'static str>,
    resource: &'static str,
    name: Option<&'static str>,
    verbs: &'static [&'static str],
}

impl Permission {
    pub(super) const fn new(
        namespace: Option<&'static str>,
        resource: &'static str,
        verbs: &'static [&'static str],
    ) -> Permission {
        Permission { namespace, resource, name: None, verbs }
    }

    /// Allows a list in all namespaces.
    pub(super) const fn list(resource: &'static str) -> Permission {
        Permission::new(None, resource, &["list"])
    }

    /// Limits the permission to one object.
    pub(super) const fn named(self, name: &'static str) -> Permission {
        Permission { name: Some(name), ..self }
    }
}

impl Permissions {
    /// Computes the permissions for `plans`, whose manifests must already be loaded.
    ///
    /// # Errors
    /// If the cluster does not serve a kind that a plan uses, or the user has not allowed a plan's commands.
    pub async fn of(plans: &[Plan], pods: OwnPods, api: &dyn Objects) -> Result<Permissions, ClusterError> {
        let mut permissions = Permissions::of_any_plan(pods);
        let mut named = Vec::new();
        for plan in plans {
            check_consent(&plan.declared)?;
            for apply in plan.setup.iter().filter_map(SetupStep::applied) {
                permissions.add_apply(apply, &mut named);
            }
            plan.proxied().into_iter().for_each(|client| permissions.add_client(client));
            plan.steps.iter().for_each(|step| permissions.add_step(step, &mut named));
            plan.declared
                .values()
                .filter_map(StreamSpec::settings)
                .for_each(|one| permissions.add_stream(one, &mut named));
            named.extend(plan.unchanged().flat_map(|settings| &settings.of).map(ObjectAccess::listed));
            permissions.add_application(plan, api).await;
            permissions.add_state_checks(plan);
            // The guards read these.
            let guarded: [&str; 5] =
                ["pods", "poddisruptionbudgets.policy", DEPLOYMENT, "statefulsets.apps", "daemonsets.apps"];
            for resource in guarded.into_iter().filter(|_| plan.has_node_event()) {
                permissions.add(None, resource, None, &["list"]);
            }
            plan.probed_functions().into_iter().for_each(|function| permissions.add_function(function));
            if plan.workload.ingress.is_some() {
                permissions.add_function(ClusterFunction::Ingress);
            }
        }
        let mut created = BTreeSet::new();
        for ObjectAccess { object, part, verbs, role } in named {
            let unknown = |failure| ClusterError::Api {
                doing: format!("find the RBAC permissions for {object}"),
                failure,
            };
            let found = api.resource_of(&object.kind).await.map_err(unknown)?;
            let resource = format!("{}{part}.{}", found.plural, found.group);
            let namespace = object.namespace.as_deref().filter(|_| found.namespaced);
            permissions.add(namespace, &resource, Some(&*object.name).filter(|name| !name.is_empty()), verbs);
            // Users can grant only the permissions that they hold, unless they have `escalate` or `bind`:
            // <https://kubernetes.io/docs/concepts/security/rbac-good-practices/#escalate-verb>
            let grants = found.group == RBAC && verbs != ["get"] && verbs != ["list"];
            if grants && found.plural.ends_with("roles") {
                let name = (!verbs.contains(&"delete")).then_some(&*object.name);
                permissions.add(namespace, &resource, name, &["escalate"]);
            } else if grants && role.is_object() {
                permissions.add_bind(namespace, &role);
            } else if grants {
                // For a binding that does not exist yet, the `bind` permission is derived from its manifest.
                let read = ApiAction::Get { object: object.clone(), part: Part::Whole };
                let binding = api.request(&read).await.map_err(unknown)?.found.now;
                binding.iter().for_each(|binding| permissions.add_bind(namespace, &binding["roleRef"]));
            }
            // `resourceNames` cannot restrict `create`.
            if verbs.contains(&"delete") {
                permissions.add(namespace, &resource, None, &["create"]);
                created.extend((resource == "namespaces.").then_some(object.name));
            }
        }
        // A Role in a namespace that recoup creates would be deleted with the namespace, so its rules become
        // cluster-wide. `pods/log` is omitted, because access to all logs would be excessive.
        for rules in
            created.into_iter().filter_map(|name| permissions.0.remove(&Some(name))).collect::<Vec<_>>()
        {
            for (subject, verbs) in rules
                .into_iter()
                .filter(|((_, resource, _), _)| !["pods/log", "pods/proxy"].contains(&resource.as_str()))
            {
                permissions.0.entry(None).or_default().entry(subject).or_default().extend(verbs);
            }
        }
        Ok(permissions)
    }

    /// Allows verbs on a resource, which is written as `PLURAL.GROUP`.
    pub fn add(
        &mut self,
        namespace: Option<&str>,
        resource: &str,
        name: Option<&str>,
        verbs: &[&'static str],
    ) {
        let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
        let subject = (group.to_owned(), plural.to_owned(), name.map(str::to_owned));
        let rules = self.0.entry(namespace.map(str::to_owned)).or_default();
        rules.entry(subject).or_default().extend(verbs);
    }

    fn of_any_plan(pods: OwnPods) -> Permissions {
        let mut permissions = Permissions::default();
        permissions.add(None, "nodes", None, &["list"]);
        permissions.add(None, "ingressclasses.networking.k8s.io", None, &["list"]);
        for name in [SYSTEM, Some(LOAD_NAMESPACE)] {
            permissions.add(None, "namespaces", name, &["get"]);
        }
        permissions.add(None, "namespaces", OWN, &["get", "patch"]);
        permissions.add(Some("default"), "endpoints", Some("kubernetes"), &["get"]);
        for lease in LEASES {
            permissions.add(SYSTEM, LEASE, Some(lease), &["get"]);
        }
        permissions.add(SYSTEM, "daemonsets.apps", Some("kube-proxy"), &["get"]);
        for resource in ["pods", "events"] {
            permissions.add(SYSTEM, resource, None, &["list"]);
            permissions.add(OWN, resource, None, &["list"]);
        }
        permissions.add(OWN, "configmaps", None, &[MANAGE, &["watch", "deletecollection"]].concat());
        permissions.add(OWN, LEASE, None, &["get", "create", "patch", "delete"]);
        permissions.add(OWN, "secrets", None, &["get", "list", "create", "delete"]);
        permissions.add(OWN, "serviceaccounts", Some("default"), &["get"]);
        permissions.add(OWN, "daemonsets.apps", None, &["get"]);
        if pods >= OwnPods::Workload {
            for resource in ["pods", "services", DEPLOYMENT, "daemonsets.apps", "poddisruptionbudgets.policy"]
            {
                permissions.add(OWN, resource, None, MANAGE);
            }
            permissions.add(OWN, "deployments/scale.apps", None, &["get", "patch"]);
            permissions.add(OWN, "endpointslices.discovery.k8s.io", None, MANAGE);
            permissions.add(OWN, "pods/log", None, &["get"]);
            permissions.add(OWN, "pods/proxy", None, &["get"]);
        }
        if pods == OwnPods::Agents {
            permissions.add(OWN, "secrets", None, &["patch"]);
            permissions.add(Some("kube-node-lease"), LEASE, None, &["get", "list"]);
        }
        permissions
    }

    /// Adds the permissions to test a function of the cluster.
    fn add_function(&mut self, function: ClusterFunction) {
        for Permission { namespace, resource, name, verbs } in functions::permissions(function) {
            self.add(*namespace, resource, *name, verbs);
        }
    }

    /// Adds the permissions to track the application's pods, to collect their logs, and to find the PVCs that
    /// a step could delete.
    async fn add_application(&mut self, plan: &Plan, api: &dyn Objects) {
        let scope = plan.application();
        let mut namespaces: BTreeSet<&str> =
            scope.releases.iter().map(|(namespace, _)| &**namespace).collect();
        for of in &scope.pods {
            let of_lease = of.holder_of.as_deref().and_then(|lease| lease.split('/').next());
            namespaces.extend(Some(&*of.namespace).filter(|name| !name.is_empty()).or(of_lease));
        }
        for object in &scope.objects {
            // An unknown kind is reported later, when the permissions for its object are computed.
            let Ok(found) = api.resource_of(&object.kind).await else { continue };
            let own = (found.plural == "namespaces").then_some(&*object.name);
            namespaces.extend(object.namespace.as_deref().filter(|_| found.namespaced).or(own));
        }
        for namespace in namespaces.into_iter().map(Some).filter(|namespace| *namespace != OWN) {
            self.add_diagnosis(namespace);
            self.add(namespace, "endpointslices.discovery.k8s.io", None, &["list"]);
            for resource in
                ["pods", "pods/log", DEPLOYMENT, "replicasets.apps", "statefulsets.apps", "daemonsets.apps"]
            {
                self.add(namespace, resource, None, &["get"]);
            }
        }
        for step in &plan.steps {
            if let Step::Patch(Patch { object, .. })
            | Step::Scale(Scale { object, .. })
            | Step::Delete(Delete { object, .. }) = step
            {
                self.add(object.namespace.as_deref(), "persistentvolumeclaims", None, &["list"]);
            }
        }
    }

    /// The permissions for the history and the canaries, if the verdict depends on them. The canaries' namespaces exist
    /// only during an experiment, so they cannot have a Role.
    fn add_state_checks(&mut self, plan: &Plan) {
        let name = |resource: &Resource| format!("{}.{}", resource.names().2, resource.group());
        if plan.state.is_enforced() {
            for resource in Resource::OF_APPLICATIONS.iter().chain(&[Resource::Node]) {
                self.add(None, &name(resource), None, &["list", "watch"]);
            }
        }
        if plan.state.canaries.is_empty() {
            return;
        }
        let selected = canaries::named(&plan.state.canaries);
        let is_used = |resource: Resource| {
            resource.has_history()
                || selected
                    .clone()
                    .flat_map(canaries::Canary::manifests)
                    .any(|manifest| manifest["kind"] == resource.names().1)
                || plan.state.final_state.keys().any(|group| Resource::of_name(group) == Some(resource))
        };
        for resource in
            Resource::ALL.iter().filter(|resource| **resource != Resource::Node && is_used(**resource))
        {
            self.add(None, &name(resource), None, &[MANAGE, &["watch"]].concat());
        }
        self.add(None, "pods/eviction", None, &["create"]);
        for canary in selected {
            for operation in &canary.install {
                if let canaries::Operation::PatchStatus(object, _) = operation
                    && let Some(resource) = Resource::of_name(object)
                {
                    self.add(
                        None,
                        &format!("{}/status.{}", resource.names().2, resource.group()),
                        None,
                        &["patch"],
                    );
                }
            }
            if !canary.node_labels.is_empty() {
                self.add(None, "nodes", None, &["get", "patch"]);
            }
            for object in canary.cluster_objects.iter().map(|manifest| ObjectRef::of_manifest(manifest, None))
            {
                let (kind, group) = object.kind.split_once('.').unwrap_or((&object.kind, ""));
                let ending = if kind.ends_with('s') { "es" } else { "s" };
                let resource = format!("{}{ending}.{group}", kind.to_lowercase());
                self.add(None, &resource, None, &["create"]);
                self.add(None, &resource, Some(&object.name), &["get", "delete"]);
            }
        }
    }

    /// Adds the permission to bind the role of a `roleRef` in the namespace of its binding.
    fn add_bind(&mut self, namespace: Option<&str>, role: &Value) {
        let plural = if role["kind"] == "Role" { "roles" } else { "clusterroles" };
        if let Some(name) = role["name"].as_str() {
            self.add(namespace, &format!("{plural}.{RBAC}"), Some(name), &["bind"]);
        }
    }

    fn add_destination(&mut self, to: &Destination) {
        if let Some(service) = &to.service {
            self.add(Some(&service.namespace), "services", Some(&service.name), &["get"]);
            if !to.is_from_workers() {
                self.add(Some(&service.namespace), "endpointslices.discovery.k8s.io", None, &["list"]);
            }
        }
        to.pods.iter().for_each(|of| self.add_pods(of, &["list"]));
        if to.address.is_some() && to.is_from_workers() {
            self.add(SYSTEM, "services", None, &["list"]);
        }
    }

    fn add_pods(&mut self, of: &PodSelector, verbs: &[&'static str]) {
        let lease = of.holder_of.as_deref().and_then(|lease| lease.split_once('/'));
        lease.iter().for_each(|(namespace, name)| self.add(Some(namespace), LEASE, Some(name), &["get"]));
        let namespace =
            Some(&*of.namespace).filter(|name| !name.is_empty()).or(lease.map(|(namespace, _)| namespace));
        self.add(namespace, "pods", None, verbs);
        of.deployment.iter().for_each(|name| self.add(namespace, DEPLOYMENT, Some(name), &["get"]));
    }

    /// Adds the permissions to diagnose why the pods in a namespace are not ready.
    fn add_diagnosis(&mut self, namespace: Option<&str>) {
        self.add(namespace, "pods", None, &["list"]);
        self.add(namespace, "events", None, &["list"]);
    }

    fn add_apply(&mut self, apply: &Apply, named: &mut Vec<ObjectAccess>) {
        named.extend(apply.until.iter().map(|one| ObjectAccess::of_object(&one.object, &["get"])));
        for manifest in apply.manifests() {
            let object =
                ObjectRef::of_manifest(manifest, Some(apply.namespace.as_deref().unwrap_or("default")));
            if manifest["kind"] == "Pod" || manifest["spec"]["template"].is_object() {
                self.add_diagnosis(object.namespace.as_deref());
            }
            if manifest["spec"]["volumeClaimTemplates"].is_array() {
                self.add(
                    object.namespace.as_deref(),
                    "persistentvolumeclaims",
                    None,
                    &["get", "list", "delete"],
                );
            }
            named.push(ObjectAccess {
                role: manifest["roleRef"].clone(),
                ..ObjectAccess::of_object(&object, &["get", "patch", "delete"])
            });
        }
    }

    fn add_client(&mut self, client: &Client) {
        if let Some(pods) = client.pods() {
            self.add_pods(&pods, &["list"]);
            self.add(Some("default"), "services", Some("kubernetes"), &["get"]);
        }
    }

    fn add_step(&mut self, step: &Step, named: &mut Vec<ObjectAccess>) {
        if let Some(Target::NodeOf(pods)) = step.on() {
            self.add_pods(pods, &["list"]);
        }
        match step {
            Step::Apply(apply) => self.add_apply(apply, named),
            Step::Patch(patch) => named.push(ObjectAccess::of_object(&patch.object, &["get", "patch"])),
            Step::Delete(delete) => named.push(ObjectAccess::of_object(&delete.object, &["get", "delete"])),
            Step::Scale(scale) => {
                named.push(ObjectAccess::of_object(&scale.object, &["get"]));
                named.push(ObjectAccess {
                    part: "/scale",
                    ..ObjectAccess::of_object(&scale.object, &["get", "patch"])
                })
            }
            Step::KillPods(kill) => {
                let verbs: &[&str] = if kill.signal.is_some() { &["list"] } else { &["list", "delete"] };
                kill.of.iter().for_each(|of| self.add_pods(of, verbs));
            }
            Step::Requests(rule) => {
                if let Client::Pods(of) = &rule.of {
                    self.add_pods(of, &["list"]);
                }
                if rule.view.is_some() {
                    self.add(Some("default"), "services", None, &["list"]);
                }
            }
            Step::Exercise(exercise) => {
                named.extend(exercise.collections().iter().map(ObjectAccess::listed));
                for action in &exercise.actions {
                    named.extend(action.copy.iter().map(|copy| ObjectAccess::of_object(&copy.of, &["get"])));
                    named.extend(
                        action.object().map(|own| ObjectAccess::of_object(&own, &["get", "patch", "delete"])),
                    );
                }
            }
            Step::Cordon(_) => self.add(None, "nodes", None, &["get", "patch"]),
            Step::Drain(drain) => {
                self.add(None, "nodes", None, &["get", "patch"]);
                self.add(None, "pods", None, &["list"]);
                let namespace = drain.of.as_ref().map(|of| &*of.namespace).filter(|name| !name.is_empty());
                self.add(namespace, "pods/eviction", None, &["create"]);
                drain.of.iter().for_each(|of| self.add_pods(of, &["list"]));
            }
            Step::MaintainNode(maintenance) => {
                if maintenance.reboot {
                    self.add_function(ClusterFunction::Heartbeats);
                }
                self.add(None, "nodes", None, &["get", "patch"]);
                self.add(None, "pods", None, &["list", "watch"]);
                self.add(None, "pods/eviction", None, &["create"]);
                self.add_diagnosis(None);
            }
            Step::Clone(clone) => {
                let namespace = clone.deployment.split('/').next();
                self.add(namespace, DEPLOYMENT, None, &["get", "create", "delete"]);
                self.add_diagnosis(namespace);
            }
            // The other steps act on nodes, or in recoup's own namespace.
            _ => {}
        }
    }

    fn add_stream(&mut self, settings: Settings<'_>, named: &mut Vec<ObjectAccess>) {
        match settings {
            Settings::Http(http) => self.add_destination(&http.destination()),
            Settings::Grpc(grpc) => self.add_destination(&grpc.destination()),
            Settings::Tcp(tcp) => self.add_destination(&tcp.destination()),
            Settings::Exec(exec) => {
                self.add_pods(&exec.pods, &["list"]);
                // A WebSocket starts with a GET request. From Kubernetes 1.35 on, the upgrade also needs
                // `create`.
                self.add(Some(&exec.pods.namespace), "pods/exec", None, &["get", "create"]);
            }
            Settings::ObjectState(state) => named.push(ObjectAccess::of_object(&state.of, &["get"])),
            Settings::Dns(_) => self.add(SYSTEM, "services", None, &["list"]),
            Settings::Lease(lease) => {
                self.add(Some(&lease.0.namespace), LEASE, Some(&lease.0.name), &["get"])
            }
            Settings::ReadyPods(pods) => self.add_pods(&pods.of(), &["list"]),
            Settings::Reconcile(reconcile) => {
                named.push(ObjectAccess::of_object(&reconcile.object, &["get", "patch"]))
            }
            Settings::Write(write) => named.push(ObjectAccess::of_object(&write.0, &["get", "patch"])),
            Settings::Token(token) => {
                self.add(
                    Some(&token.of.namespace),
                    "serviceaccounts/token",
                    Some(&token.of.name),
                    &["create"],
                );
                self.add(None, "tokenreviews.authentication.k8s.io", None, &["create"]);
            }
            Settings::CleanUp(CleanUp::Namespace) => {
                self.add(None, "namespaces", Some("recoup-deleted"), &["get", "delete"]);
                self.add(None, "namespaces", None, &["create"]);
            }
            Settings::CleanUp(CleanUp::Owner) | Settings::OnWorkers(_) => {}
        }
    }

    /// Returns recoup's namespace, and the roles and bindings that grant these permissions to a
    /// ServiceAccount. The roles, the bindings, the ServiceAccount and its namespace are all called `name`.
    pub fn manifests(&self, name: &str) -> Vec<Value> {
        let mut own = namespace::manifest(NAMESPACE).object;
        own["metadata"]["labels"][namespace::KEEP] = json!(name);
        let roles = self.0.iter().flat_map(|(namespace, rules)| {
            let rules: Vec<Value> = rules.iter().map(|(subject, verbs)| rule(subject, verbs)).collect();
            let kind = if namespace.is_some() { "Role" } else { "ClusterRole" };
            let group = RBAC;
            let mut metadata = json!({ "name": name });
            namespace.iter().for_each(|namespace| metadata["namespace"] = json!(namespace));
            let version = format!("{group}/v1");
            let binding = json!({
                "apiVersion": version, "kind": format!("{kind}Binding"), "metadata": metadata,
                "roleRef": { "apiGroup": group, "kind": kind, "name": name },
                "subjects": [{ "kind": "ServiceAccount", "name": name, "namespace": name }],
            });
            [json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "rules": rules }), binding]
        });
        std::iter::once(own).chain(roles).collect()
    }
}

fn rule((group, resource, name): &RuleTarget, verbs: &BTreeSet<&str>) -> Value {
    let mut rule = json!({ "apiGroups": [group], "resources": [resource], "verbs": verbs });
    name.iter().for_each(|name| rule["resourceNames"] = json!([name]));
    rule
}

/// Access to an object whose resource name must first be resolved through API discovery.
struct ObjectAccess {
    object: ObjectRef,
    /// The subresource with a leading slash, for example `/scale`. Empty for the object itself.
    part: &'static str,
    /// The required verbs. `delete` implies `create`.
    verbs: &'static [&'static str],
    /// The `roleRef` in the object's manifest, or null.
    role: Value,
}

impl ObjectAccess {
    fn listed(of: &Collection) -> ObjectAccess {
        let any = ObjectRef { namespace: of.namespace.clone(), kind: of.kind.clone(), name: String::new() };
        ObjectAccess::of_object(&any, &["list"])
    }

    fn of_object(object: &ObjectRef, verbs: &'static [&'static str]) -> ObjectAccess {
        ObjectAccess { object: object.clone(), part: "", verbs, role: Value::Null }
    }
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use recoup_model::{actions::ApiReport, cluster::observation::Failure, plan::from_suite::load};

    use super::*;
    use crate::ResourceName;

    struct Kinds;

    #[async_trait]
    impl Objects for Kinds {
        async fn request(&self, action: &ApiAction) -> Result<ApiReport, Failure> {
            panic!("{action:?}")
        }

        async fn resource_of(&self, kind: &str) -> Result<ResourceName, Failure> {
            let (group, plural) = match kind.split('.').next() {
                Some("deploy") => ("apps", "deployments"),
                Some("Role") => (RBAC, "roles"),
                Some("RoleBinding") => (RBAC, "rolebindings"),
                _ => ("", "namespaces"),
            };
            Ok(ResourceName { group: group.into(), plural: plural.into(), namespaced: !group.is_empty() })
        }
    }

    async fn permissions(setup: &str) -> Permissions {
        let suite = format!(
            "{{apiVersion: recoup/v1, kind: Experiment, metadata: {{name: a/b}}, spec: {{hypothesis: h, profile: ha, \
             setup: [{setup}], assertions: [noLostWrites], variants: [{{name: default, steps: [\
             scale: {{object: shop/deploy/web, replicas: 0}}, killPods: {{of: {{namespace: shop}}, count: 1}}]}}]}}}}"
        );
        Permissions::of(&load("f", &suite).unwrap(), OwnPods::None, &Kinds).await.unwrap()
    }

    #[tokio::test]
    async fn a_step_gets_permissions_on_what_it_names_and_nothing_else_is_changed_outside_of_recoups_namespace()
     {
        let permissions = permissions("").await;
        let changes = permissions.0.iter().filter(|(namespace, _)| namespace.as_deref() != OWN).flat_map(
            |(namespace, rules)| {
                let changing = rules
                    .iter()
                    .filter(|(_, verbs)| verbs.iter().any(|verb| !["get", "list"].contains(verb)));
                changing
                    .map(move |((_, resource, name), _)| (namespace.as_deref(), &**resource, name.as_deref()))
            },
        );
        let expected = [
            (None, "namespaces", OWN),
            (Some("shop"), "pods", None),
            (Some("shop"), "deployments/scale", Some("web")),
        ];
        assert_eq!(changes.collect::<Vec<_>>(), expected);
        let reads = ["pods/log", "persistentvolumeclaims", "secrets"]
            .map(|one| verbs(&permissions, Some("shop"), one, None).concat());
        assert_eq!(reads, ["get", "list", ""]);
    }

    fn verbs(
        permissions: &Permissions,
        namespace: Option<&str>,
        resource: &str,
        name: Option<&str>,
    ) -> Vec<&'static str> {
        let rules = permissions.0[&namespace.map(str::to_owned)].iter();
        let rules = rules.filter(|((_, plural, of), _)| plural == resource && of.as_deref() == name);
        rules.flat_map(|(_, verbs)| verbs.clone()).collect()
    }

    #[tokio::test]
    async fn roles_of_a_setup_can_be_created_and_bound() {
        let head = format!("apiVersion: {RBAC}/v1, metadata: {{name: a, namespace: db}}");
        let binding = "kind: RoleBinding, roleRef: {kind: ClusterRole, name: view}";
        let permissions =
            permissions(&format!("apply: {{objects: [{{{head}, kind: Role}}, {{{head}, {binding}}}]}}"))
                .await;
        assert_eq!(verbs(&permissions, Some("db"), "roles", None), ["create", "escalate"]);
        assert_eq!(verbs(&permissions, Some("db"), "clusterroles", Some("view")), ["bind"]);
    }

    #[tokio::test]
    async fn streams_get_what_they_request_and_no_creation_is_limited_by_a_name() {
        let streams = json!({
            "a": { "delete": "namespace" },
            "b": { "exec": { "in": { "namespace": "db" }, "command": ["true"] } },
            "c": { "tcp": { "service": "db/pg", "from": "here" } },
            "d": { "object": { "of": "db/Role/a", "field": ".rules" } },
        });
        let mut plans = [Plan { declared: serde_json::from_value(streams).unwrap(), ..Plan::default() }];
        assert!(Permissions::of(&plans, OwnPods::None, &Kinds).await.is_err(), "without consent");
        recoup_model::streams::allow_commands(&mut plans[0].declared);
        let permissions = Permissions::of(&plans, OwnPods::None, &Kinds).await.unwrap();
        assert_eq!(verbs(&permissions, None, "namespaces", None), ["create"]);
        assert_eq!(verbs(&permissions, Some("db"), "pods/exec", None), ["create", "get"]);
        assert_eq!(verbs(&permissions, Some("db"), "endpointslices", None), ["list"]);
        assert_eq!(verbs(&permissions, Some("db"), "roles", Some("a")), ["get"]);
    }

    #[tokio::test]
    async fn no_role_is_put_into_a_namespace_that_a_setup_creates() {
        let permissions =
            permissions("apply: {objects: [{apiVersion: v1, kind: Namespace, metadata: {name: shop}}]}")
                .await;
        assert!(!permissions.0.contains_key(&Some("shop".into())));
        assert!(permissions.0[&None][&(String::new(), "pods".into(), None)].contains("delete"));
    }
}
