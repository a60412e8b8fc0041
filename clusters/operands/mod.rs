//! Simulates the pods that an operator creates. A ValidatingAdmissionPolicy stops the scheduler from binding
//! them, and recoup acts as their scheduler, kubelet and volume provisioner. Their node has no Node object,
//! so DaemonSets and probes are not affected.

pub mod kubelets;
mod pods;
mod volumes;

use std::{collections::BTreeSet, pin::pin, time::Duration};

use futures::{StreamExt as _, TryStreamExt as _, stream::select};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{
    Api, ResourceExt as _,
    runtime::{
        reflector::{self, Store, reflector},
        watcher,
    },
};
use recoup_model::{
    cluster::objects::{ObjectRef, starts_pods},
    suite::SetupStep,
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

const POLICY: &str = "recoup-simulated-operands";
/// A generated pod name keeps at least this many characters of its owner's name.
const LONGEST_PREFIX: usize = 52;
/// The time after which a failed request is retried.
const PERIOD: Duration = Duration::from_millis(500);
/// The maximum number of watch events that are batched into one reconciliation.
const MAX_BATCH: usize = 256;
/// The pod garbage collector, which deletes pods whose node does not exist:
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#pod-garbage-collection>.
const POD_GC: &str = "system:serviceaccount:kube-system:pod-garbage-collector";
const ROUND_LIMIT: Duration = Duration::from_secs(10);

/// The pods in an application's namespaces that are not named after a workload in its manifests.
#[derive(Debug, Default)]
pub struct Operands {
    namespaces: BTreeSet<String>,
    /// The `NAMESPACE/NAME-` prefixes of the pods that are not simulated.
    real: BTreeSet<String>,
    /// Whether a manifest requests storage, in which case the cluster's default StorageClass must remain the
    /// default.
    needs_storage: bool,
}

impl Operands {
    /// Determines the operands of a setup whose manifests are loaded. Returns `None` if a chart could not be
    /// rendered.
    pub fn of(setup: &[SetupStep]) -> Option<Operands> {
        let mut operands = Operands::default();
        for step in setup {
            let Some(apply) = step.applied() else { continue };
            if apply.helm.is_some() && apply.previewed.is_empty() {
                return None;
            }
            for manifest in apply.manifests() {
                let object = ObjectRef::of_manifest(manifest, Some(apply.namespace()));
                let namespace = object.namespace.unwrap_or_default();
                operands.needs_storage |= manifest["kind"] == "PersistentVolumeClaim"
                    || (manifest["kind"] == "StatefulSet"
                        && manifest["spec"]["volumeClaimTemplates"].is_array());
                if starts_pods(manifest) {
                    let prefix: String = object.name.chars().chain(['-']).take(LONGEST_PREFIX).collect();
                    operands.real.insert(format!("{namespace}/{prefix}"));
                }
                if matches!(step, SetupStep::Apply(_)) && namespace != "kube-system" {
                    operands.namespaces.insert(namespace);
                }
            }
        }
        Some(operands)
    }

    /// Whether a pod is simulated. This must agree with the CEL expression in [`Operands::policy`].
    fn contains(&self, namespace: &str, name: &str) -> bool {
        let qualified_name = format!("{namespace}/{name}-");
        self.namespaces.contains(namespace)
            && !self.real.iter().any(|prefix| qualified_name.starts_with(prefix))
    }

    /// The objects that keep the scheduler and the pod garbage collector away from the simulated pods, and a StorageClass.
    pub fn policy(&self) -> Vec<Value> {
        let is_allowed = format!(
            "request.userInfo.username != 'system:kube-scheduler' || !(request.namespace in {}) || \
             {}.exists(prefix, (request.namespace + '/' + request.name + '-').startsWith(prefix))",
            json!(self.namespaces),
            json!(self.real)
        );
        let is_no_eviction = format!(
            "request.userInfo.username != '{POD_GC}' || has(oldObject.metadata.deletionTimestamp) || \
             !has(oldObject.spec.nodeName) || oldObject.spec.nodeName != '{}'",
            pods::NODE
        );
        let validations = [is_allowed, is_no_eviction]
            .map(|expression| json!({ "expression": expression, "message": "recoup simulates this pod" }));
        let deletions = json!({ "apiGroups": [""], "apiVersions": ["v1"], "operations": ["DELETE"], "resources": ["pods"] });
        let rule = json!({
            "apiGroups": [""],
            "apiVersions": ["v1"],
            "operations": ["CREATE", "UPDATE"],
            "resources": ["pods/binding", "pods/status"],
        });
        let policy = json!({
            "matchConstraints": { "resourceRules": [rule, deletions] },
            "validations": validations,
        });
        let binding = json!({ "policyName": POLICY, "validationActions": ["Deny"] });
        let object = |kind: &str, spec: Value| json!({ "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": { "name": POLICY }, "spec": spec });
        let mut objects = vec![
            object("ValidatingAdmissionPolicy", policy),
            object("ValidatingAdmissionPolicyBinding", binding),
        ];
        objects.extend((!self.needs_storage).then(volumes::storage_class));
        objects
    }

    /// Starts and stops the pods, and binds their PVCs, until the future is dropped.
    pub async fn simulate(self, client: kube::Client) {
        let (pods, pod_writer) = reflector::store::<Pod>();
        let (pvcs, pvc_writer) = reflector::store::<PersistentVolumeClaim>();
        let pod_events = reflector(pod_writer, watcher(Api::all(client.clone()), watcher::Config::default()));
        let pvc_events = reflector(pvc_writer, watcher(Api::all(client.clone()), watcher::Config::default()));
        let mut events =
            pin!(select(pod_events.map_ok(drop), pvc_events.map_ok(drop)).ready_chunks(MAX_BATCH));
        let mut provisioner = volumes::Provisioner::new(client.clone());
        loop {
            let batch = timeout(PERIOD, events.next()).await.ok().flatten().unwrap_or_default();
            // A fault may have made the API server unavailable.
            if batch.iter().any(Result::is_err) {
                sleep(PERIOD).await;
            }
            let round = self.reconcile(&client, &pods, &pvcs, &mut provisioner);
            if timeout(ROUND_LIMIT, round).await.is_err() {
                tracing::debug!("the simulation of pods timed out");
            }
        }
    }

    async fn reconcile(
        &self,
        client: &kube::Client,
        pods: &Store<Pod>,
        pvcs: &Store<PersistentVolumeClaim>,
        provisioner: &mut volumes::Provisioner,
    ) {
        let (simulated, real): (Vec<_>, Vec<_>) = pods.state().into_iter().partition(|pod| {
            pods::can_simulate(pod) && self.contains(&pod.namespace().unwrap_or_default(), &pod.name_any())
        });
        let mut pvcs = pvcs.state();
        pvcs.retain(|pvc| {
            let is_of_operator = !pvc.owner_references().is_empty()
                && self.namespaces.contains(&pvc.namespace().unwrap_or_default());
            (is_of_operator || simulated.iter().any(|pod| volumes::mounts(pod, pvc)))
                && !real.iter().any(|pod| volumes::mounts(pod, pvc))
        });
        for pvc in pvcs {
            if let Err(error) = provisioner.provision(&pvc).await {
                tracing::debug!(%error, "a simulated volume was not created");
            }
        }
        for pod in simulated {
            if let Err(error) = pods::advance(client, &pod).await {
                tracing::debug!(%error, "a simulated pod was not updated");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_pods_that_no_manifest_has_are_simulated() {
        let object = |version: &str, kind: &str, namespace: &str, name: &str| json!({ "apiVersion": version, "kind": kind, "metadata": { "namespace": namespace, "name": name } });
        let setup: Vec<SetupStep> = serde_json::from_value(json!([
            { "prerequisite": { "objects": [object("v1", "Secret", "certs", "ca")] } },
            { "apply": { "objects": [
                object("apps/v1", "Deployment", "db", "operator"),
                object("v1", "Pod", "db", "client"),
                object("v1", "ConfigMap", "kube-system", "settings"),
                object("example.com/v1", "Database", "db", "shop"),
            ] } },
        ]))
        .unwrap();
        let operands = Operands::of(&setup).unwrap();
        assert!(operands.contains("db", "shop-0") && operands.contains("db", "operators-0"));
        for (namespace, name) in
            [("db", "operator-5c9-x7"), ("db", "client"), ("kube-system", "coredns-1"), ("certs", "a")]
        {
            assert!(!operands.contains(namespace, name), "{name}");
        }
    }
}
