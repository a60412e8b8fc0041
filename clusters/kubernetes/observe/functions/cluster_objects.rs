//! Tests the controllers that sign certificates, delete namespaces and provision volumes.

use std::{
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use recoup_model::cluster::{
    observation::{Failure, FailureCause},
    topology::{Node, pod_role},
};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::any_server::{AttemptApi, Temporary, pending};
use crate::{
    Attempt, Poll,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            failure::observer,
            http::{Call, MERGE},
        },
        objects::json::{items, text},
        state::KubernetesCluster,
        workload::names::core,
    },
};

/// A request for a certificate of the user `recoup-probe`, in base64. Its private key was never stored, so nobody can
/// use the certificate.
const CERTIFICATE_REQUEST: &str = "\
LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIUk1Ia0NBUUF3RnpFVk1CTUdBMVVFQXd3TWNtVmpiM1Z3\
TFhCeWIySmxNRmt3RXdZSEtvWkl6ajBDQVFZSQpLb1pJemowREFRY0RRZ0FFUmtqcUg3U01MeVkzcEhBcVZtS2lBNzR6NFpL\
SU1Jd2hOYUlBNzRlV1g3UmRDN1BpCitzZ0owTUNkNUdFVktJd1VGSi9DSEJjSEpxWTdjcE1VaWJLUzNxQUFNQW9HQ0NxR1NN\
NDlCQU1DQTBnQU1FVUMKSVFDUjhGQzRQbDZqbHdveWQyMTA5YXBCM2VSOEx3aTlSSFcybVV5NmJheGJkd0lnS0RubGF2SEpX\
OWo4SlpuUApWRU1WMU1sMU9oSTRsLy9aN04yd3F3MWh2L0k9Ci0tLS0tRU5EIENFUlRJRklDQVRFIFJFUVVFU1QtLS0tLQo=";
/// A provisioner reports an event as soon as it sees a PVC. Without one after this time, in which a standby could also
/// have taken over, none is running.
const PROVISIONER_LIMIT: Duration = Duration::from_secs(18);

/// How long recoup waits for a provisioner to finish its last PVCs.
const RELEASE_LIMIT: Duration = Duration::from_secs(120);

/// Approves a CertificateSigningRequest, and waits until it is signed.
pub(super) async fn sign_certificate(api: &AttemptApi) -> Result<(), Failure> {
    let manifest = json!({
        "apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest",
        "spec": {
            "request": CERTIFICATE_REQUEST,
            "signerName": "kubernetes.io/kube-apiserver-client",
            "usages": ["client auth"],
            "expirationSeconds": 600,
        },
    });
    let collection = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
    let created = api.retry_unless_denied(|| api.create_global(collection, manifest.clone())).await?;
    let approval =
        json!({"status": {"conditions": [{"type": "Approved", "status": "True", "reason": "RecoupProbe"}]}});
    let approve =
        || api.write(Call::patch(format!("{}/approval", created.path), MERGE, approval.to_string()));
    api.retry_unless_denied(approve).await?;
    api.retry(|| async {
        let is_signed: bool = api.read(&created.path).await?["status"]["certificate"].is_string();
        is_signed.then_some(()).ok_or_else(|| pending("an approved CertificateSigningRequest was not signed"))
    })
    .await
}

/// Creates and deletes a namespace, and waits until it is gone.
pub(super) async fn delete_namespace(api: &AttemptApi) -> Result<(), Failure> {
    let manifest = json!({"apiVersion": "v1", "kind": "Namespace"});
    let created =
        api.retry_unless_denied(|| api.create_global("/api/v1/namespaces", manifest.clone())).await?;
    api.retry_unless_denied(|| api.write(Call::delete(&created.path))).await?;
    api.retry(|| async {
        let namespace: Value = match api.read(&created.path).await {
            Err(failure) if failure.is(FailureCause::NoSuchObject) => return Ok(()),
            read => read?,
        };
        let condition =
            items(&namespace["status"]["conditions"]).find(|condition| condition["status"] == "True");
        let why: &str =
            condition.map_or("no controller acted on it", |condition| text(&condition["message"]));
        Err(pending(format!("an empty namespace was not deleted: {why}")))
    })
    .await
}

/// The default StorageClass.
pub(super) struct DefaultClass {
    name: String,
    provisioner: String,
    /// Whether a provisioner has ever acted on a PVC of this experiment.
    has_provisioner: AtomicBool,
    /// The PVCs that are not known to be bound. Deleting such a PVC can leak its disk:
    /// <https://github.com/kubernetes-csi/external-provisioner/issues/486>.
    unbound: Mutex<Vec<Temporary>>,
}

impl DefaultClass {
    /// Returns `None` if there is no default class, or if it provisions nothing.
    ///
    /// # Errors
    /// If the class would keep the volume of every attempt.
    pub async fn find(server: &Server) -> Result<Option<DefaultClass>, Failure> {
        let classes: Vec<Value> =
            server.list("/apis/storage.k8s.io/v1/storageclasses", REQUEST_TIMEOUT).await?;
        let Some(class) = classes.iter().find(|class| {
            class["metadata"]["annotations"]["storageclass.kubernetes.io/is-default-class"] == "true"
                && class["provisioner"] != "kubernetes.io/no-provisioner"
        }) else {
            return Ok(None);
        };
        let name: String = text(&class["metadata"]["name"]).to_owned();
        if class["reclaimPolicy"] != "Delete" {
            return Err(observer(format!("the StorageClass {name} would retain recoup's volumes")));
        }
        let provisioner: String = text(&class["provisioner"]).to_owned();
        Ok(Some(DefaultClass {
            name,
            provisioner,
            has_provisioner: AtomicBool::new(false),
            unbound: Mutex::default(),
        }))
    }

    /// The class as the object of an accepted risk.
    pub fn object(&self) -> String {
        format!("StorageClass {}", self.name)
    }

    fn unbound(&self) -> MutexGuard<'_, Vec<Temporary>> {
        self.unbound.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the PVCs of failed attempts are bound, and deletes them. Describes those that stay unbound.
    pub async fn release(&self, server: &Server) -> Vec<String> {
        let claims: Vec<Temporary> = std::mem::take(&mut *self.unbound());
        let poll = Poll::new(Duration::from_secs(2), RELEASE_LIMIT);
        let mut left: Vec<String> = Vec::new();
        // Without a provisioner, no disk is on its way.
        for pvc in claims.iter().filter(|_| self.has_provisioner.load(Relaxed)) {
            let is_settled = || async {
                match server.read::<Value>(&pvc.path, REQUEST_TIMEOUT).await {
                    Ok(read) if read["status"]["phase"] == "Bound" => Ok(()),
                    Err(failure) if failure.status == Some(404) => Ok(()),
                    _ => Err(()),
                }
            };
            if poll.retry(is_settled, |()| false).await.is_err() {
                let uid: &str = text(&pvc.object["metadata"]["uid"]);
                left.push(format!(
                    "the PVC {} was never bound; if {} has a disk pvc-{uid}, delete it",
                    pvc.name, self.provisioner
                ));
            }
        }
        left
    }

    /// Creates a PVC, and waits until it is bound. The PVC names its node as the scheduler would, so no pod is needed.
    pub async fn provision(
        &self,
        cluster: &KubernetesCluster,
        api: &AttemptApi,
        attempt: Attempt,
    ) -> Result<(), Failure> {
        let manifest = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"annotations": {"volume.kubernetes.io/selected-node": running_worker(cluster, attempt).await}},
            "spec": {
                "storageClassName": self.name,
                "accessModes": ["ReadWriteOnce"],
                "resources": {"requests": {"storage": "1Gi"}},
            },
        });
        let created =
            api.retry_unless_denied(|| api.create("persistentvolumeclaims", manifest.clone())).await?;
        let began = Instant::now();
        let events_path = format!("{}?fieldSelector=involvedObject.name%3D{}", core("events"), created.name);
        let path: String = created.path.clone();
        self.unbound().push(created);
        api.retry(|| async {
            if api.read(&path).await?["status"]["phase"] == "Bound" {
                self.unbound().retain(|pvc| pvc.path != path);
                self.has_provisioner.store(true, Relaxed);
                return Ok(Ok(()));
            }
            let events: Value = api.read(&events_path).await?;
            let own =
                items(&events["items"]).rfind(|event| text(&event["reason"]).starts_with("Provisioning"));
            if let Some(event) = own {
                self.has_provisioner.store(true, Relaxed);
                return Err(pending(format!("a PVC was not bound: {}", text(&event["message"]))));
            }
            let failure = pending(format!("the provisioner {} did not act on a new PVC", self.provisioner));
            if self.has_provisioner.load(Relaxed) || began.elapsed() < PROVISIONER_LIMIT {
                Err(failure)
            } else {
                Ok(Err(failure))
            }
        })
        .await?
    }
}

/// A worker whose sender pod responds, or else any worker.
async fn running_worker(cluster: &KubernetesCluster, attempt: Attempt) -> Option<&String> {
    let workers: Vec<&Node> = cluster.fingerprint.with_role(pod_role(&cluster.fingerprint.nodes)).collect();
    let first: usize = attempt.number as usize % workers.len().max(1);
    for worker in workers.iter().cycle().skip(first).take(2) {
        if cluster.sender_pod.check_alive(worker.address).await.is_ok() {
            return Some(&worker.name);
        }
    }
    workers.get(first).map(|worker| &worker.name)
}
