//! Creates a PVC, and waits until it is bound. The PVC names its node as the scheduler would, so no pod is needed.

use std::{
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use recoup_model::cluster::{
    accepted_risks::{PROBE_VOLUMES, missing_entry},
    topology::{Node, pod_role},
};
use tokio::time::Instant;

use super::{any_server::Temporary, prelude::*};
use crate::{Attempt, Poll, kubernetes::workload::names::core};

/// A provisioner reports an event as soon as it sees a PVC. Without one after this time, in which a standby could also
/// have taken over, none is running.
const PROVISIONER_LIMIT: Duration = Duration::from_secs(18);

/// How long recoup waits for a provisioner to finish its last PVCs.
const RELEASE_LIMIT: Duration = Duration::from_secs(120);

/// The default StorageClass.
pub struct Volumes {
    name: String,
    provisioner: String,
    /// Whether a provisioner has ever acted on a PVC of this experiment.
    has_provisioner: AtomicBool,
    /// The PVCs that are not known to be bound. Deleting such a PVC can leak its disk:
    /// <https://github.com/kubernetes-csi/external-provisioner/issues/486>.
    unbound: Mutex<Vec<Temporary>>,
}

impl Volumes {
    /// Returns `None` if there is no default class, or if it provisions nothing.
    ///
    /// # Errors
    /// If the class would keep the volume of every attempt.
    async fn find(server: &Server) -> Result<Option<Volumes>, Failure> {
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
        Ok(Some(Volumes {
            name,
            provisioner,
            has_provisioner: AtomicBool::new(false),
            unbound: Mutex::default(),
        }))
    }

    fn unbound(&self) -> MutexGuard<'_, Vec<Temporary>> {
        self.unbound.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl Probe for Volumes {
    fn permissions() -> &'static [Permission] {
        const {
            &[
                Permission::list("storageclasses.storage.k8s.io"),
                Permission::new(OWN, "persistentvolumeclaims", MANAGE),
            ]
        }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        let found: Option<Volumes> = discover(|| Volumes::find(&opening.cluster.api.lb)).await?;
        let class: Volumes = found.ok_or(Unopened::Absent("default StorageClass"))?;
        match missing_entry(opening.accepted, PROBE_VOLUMES, &format!("StorageClass {}", class.name)) {
            Some(remedy) if !opening.cluster.own => {
                let message: String = format!("each attempt would create a volume; {remedy}");
                Err(Failure { message, ..observer("") }.into())
            }
            _ => Ok(class),
        }
    }

    async fn attempt(&self, Tester { cluster, api, attempt, .. }: &Tester<'_>) -> Result<Observed, Failure> {
        let manifest = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"annotations": {"volume.kubernetes.io/selected-node": running_worker(cluster, *attempt).await}},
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
                return Ok(Ok(Observed::Answered));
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

    /// Waits until the PVCs of failed attempts are bound, and deletes them. Describes those that stay unbound.
    async fn release(&self, server: &Server) -> Vec<String> {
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
