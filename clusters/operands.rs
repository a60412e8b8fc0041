//! Simulates the pods that an operator creates. An admission policy keeps the scheduler from them, and recoup writes the
//! status that a kubelet would. So their specs stay as the operator wrote them, and the cluster gets no further node.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, Pod};
use kube::{
    Api, ResourceExt as _,
    api::{ListParams, Patch, PatchParams},
};
use recoup_model::{
    cluster::objects::{ObjectRef, starts_pods},
    suite::SetupStep,
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

const POLICY: &str = "recoup-simulated-operands";
/// A generated name keeps at least so much of its owner's.
const LONGEST_PREFIX: usize = 52;
const PERIOD: Duration = Duration::from_millis(300);
const ROUND_LIMIT: Duration = Duration::from_secs(10);

/// The pods in an application's namespaces that are not named after a workload in its manifests.
#[derive(Debug, Default)]
pub struct Operands {
    namespaces: BTreeSet<String>,
    /// How `NAMESPACE/NAME-` begins for the pods that really run.
    real: BTreeSet<String>,
}

impl Operands {
    /// Those of a set-up whose manifests have been read; none if the pods of a chart are not known.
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

    /// The same condition as that of [`Operands::policy`].
    fn contains(&self, namespace: &str, name: &str) -> bool {
        let whole = format!("{namespace}/{name}-");
        self.namespaces.contains(namespace) && !self.real.iter().any(|prefix| whole.starts_with(prefix))
    }

    /// The objects that keep the scheduler from binding them, and from calling them unschedulable.
    pub fn policy(&self) -> Vec<Value> {
        let is_allowed = format!(
            "request.userInfo.username != 'system:kube-scheduler' || !(request.namespace in {}) || \
             {}.exists(prefix, (request.namespace + '/' + request.name + '-').startsWith(prefix))",
            json!(self.namespaces),
            json!(self.real)
        );
        let rule = json!({
            "apiGroups": [""],
            "apiVersions": ["v1"],
            "operations": ["CREATE", "UPDATE"],
            "resources": ["pods/binding", "pods/status"],
        });
        let policy = json!({
            "matchConstraints": { "resourceRules": [rule] },
            "validations": [{ "expression": is_allowed, "message": "recoup simulates this pod" }],
        });
        let binding = json!({ "policyName": POLICY, "validationActions": ["Deny"] });
        let object = |kind: &str, spec: Value| json!({ "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": { "name": POLICY }, "spec": spec });
        vec![object("ValidatingAdmissionPolicy", policy), object("ValidatingAdmissionPolicyBinding", binding)]
    }

    /// Starts each new one, until the future is dropped.
    pub async fn simulate(self, client: kube::Client) {
        loop {
            // A fault may have taken the API away.
            if let Ok(Err(error)) = timeout(ROUND_LIMIT, self.start_pending(&client)).await {
                tracing::debug!(%error, "simulated pods were not started");
            }
            sleep(PERIOD).await;
        }
    }

    async fn start_pending(&self, client: &kube::Client) -> Result<(), kube::Error> {
        let pending = ListParams::default().fields("spec.nodeName=,status.phase=Pending").match_any();
        for pod in Api::<Pod>::all(client.clone()).list(&pending).await? {
            let namespace = pod.namespace().unwrap_or_default();
            let mut gates = pod.spec.iter().flat_map(|spec| spec.scheduling_gates.iter().flatten());
            if self.contains(&namespace, &pod.name_any()) && gates.next().is_none() {
                let patch = json!({ "metadata": { "resourceVersion": pod.resource_version() }, "status": started(&pod) });
                let pods = Api::<Pod>::namespaced(client.clone(), &namespace);
                pods.patch_status(&pod.name_any(), &PatchParams::default(), &Patch::Strategic(patch)).await?;
            }
        }
        Ok(())
    }
}

/// The status of a pod that is ready or, if it belongs to a Job, has succeeded.
fn started(pod: &Pod) -> Value {
    let now = format!("{:.0}", Timestamp::now());
    let keeps_running = pod.owner_references().iter().all(|owner| owner.kind != "Job");
    let condition = |kind: &str, is_true: bool| json!({ "type": kind, "status": if is_true { "True" } else { "False" }, "lastTransitionTime": now });
    let state = if keeps_running {
        json!({ "running": { "startedAt": now } })
    } else {
        json!({ "terminated": { "exitCode": 0, "reason": "Completed", "startedAt": now, "finishedAt": now } })
    };
    let status = |container: &Container| {
        json!({
            "name": container.name,
            "image": container.image,
            "imageID": "",
            "restartCount": 0,
            "started": keeps_running,
            "ready": keeps_running,
            "state": state,
        })
    };
    let containers: Vec<Value> = pod.spec.iter().flat_map(|spec| &spec.containers).map(status).collect();
    json!({
        "phase": if keeps_running { "Running" } else { "Succeeded" },
        "startTime": now,
        "conditions": [
            condition("PodScheduled", true),
            condition("Initialized", true),
            condition("ContainersReady", keeps_running),
            condition("Ready", keeps_running),
        ],
        "containerStatuses": containers,
    })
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

    #[test]
    fn the_pod_of_a_job_succeeds_and_any_other_is_ready() {
        for (owner, phase, is_ready) in [("Job", "Succeeded", false), ("StatefulSet", "Running", true)] {
            let pod = json!({
                "metadata": { "ownerReferences": [{ "kind": owner }] },
                "spec": { "containers": [{ "name": "db" }] },
            });
            let status = started(&serde_json::from_value(pod).unwrap());
            assert_eq!(status["phase"], phase);
            assert_eq!(status["containerStatuses"][0]["ready"], is_ready);
        }
    }
}
