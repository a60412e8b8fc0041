//! Reads the pods of a cluster, with their controllers and PodDisruptionBudgets. The guards, the inspection, the
//! forecast and the probes all start from this.

use std::collections::BTreeMap;

use k8s_openapi::{api::policy::v1::PodDisruptionBudget, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use recoup_model::cluster::{
    observation::Failure,
    workloads::{DisruptionBudget, Workload, Workloads},
};
use serde::{Deserialize, de::DeserializeOwned};

use super::{
    pod::Pod,
    pod_index::PodIndex,
    workloads::{ALL_PODS, group, is_own},
};
use crate::kubernetes::{
    client::{
        api::{REQUEST_TIMEOUT, Server},
        lists::retried,
    },
    objects::{actions::unless_missing, states::name},
};

/// The fields of a Deployment, a StatefulSet or a DaemonSet that say how many pods it should have.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Controller {
    metadata: Metadata,
    spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    name: String,
    namespace: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    replicas: Option<usize>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    desired_number_scheduled: usize,
}

/// The pods and the workloads of a cluster at one moment.
#[derive(Default)]
pub struct Listing {
    pub pods: Vec<Pod>,
    /// The workloads, without recoup's own.
    pub workloads: Workloads,
    pub budgets: BTreeMap<String, DisruptionBudget>,
    /// Set if the controllers or the budgets could not be listed.
    pub incomplete: Option<Failure>,
}

/// Lists some fields of objects.
async fn list_fields<T: DeserializeOwned>(server: &Server, path: &str) -> Result<Vec<T>, Failure> {
    empty_if_unserved(retried(|| server.list(path, REQUEST_TIMEOUT)).await)
}

/// Lists complete objects.
pub async fn list<T>(server: &Server, path: &str) -> Result<Vec<T>, Failure>
where
    T: DeserializeOwned + k8s_openapi::Metadata<Ty = ObjectMeta>,
{
    empty_if_unserved(retried(|| server.list_trimmed(path, REQUEST_TIMEOUT)).await)
}

/// A resource that the cluster does not serve has no objects.
fn empty_if_unserved<T>(listed: Result<Vec<T>, Failure>) -> Result<Vec<T>, Failure> {
    unless_missing(listed).map(Option::unwrap_or_default)
}

/// The number of pods that each Deployment, StatefulSet and DaemonSet asks for.
pub struct DesiredCounts(Vec<(&'static str, Controller)>);

impl DesiredCounts {
    /// `scope` is empty, or the part of a path that selects a namespace.
    pub async fn read(server: &Server, scope: &str) -> Result<DesiredCounts, Failure> {
        let read = |kind: &'static str| async move {
            let all: Vec<Controller> =
                list_fields(server, &format!("/apis/apps/v1{scope}/{}s", kind.to_lowercase())).await?;
            Ok::<_, Failure>(all.into_iter().map(move |controller| (kind, controller)))
        };
        let (deployments, stateful_sets, daemon_sets) =
            tokio::try_join!(read("Deployment"), read("StatefulSet"), read("DaemonSet"))?;
        Ok(DesiredCounts(deployments.chain(stateful_sets).chain(daemon_sets).collect()))
    }

    /// Also adds the workloads that have no pod.
    pub fn add_to(self, workloads: &mut Workloads) {
        for (kind, Controller { metadata: Metadata { name, namespace }, spec, status }) in self.0 {
            if !is_own(&namespace) {
                let workload: &mut Workload =
                    workloads.entry(format!("{kind} {namespace}/{name}")).or_default();
                workload.desired = Some(spec.replicas.unwrap_or(status.desired_number_scheduled));
                workload.namespace = namespace;
            }
        }
    }
}

impl Listing {
    /// # Errors
    /// If the pods cannot be listed.
    pub async fn read(server: &Server) -> Result<Listing, Failure> {
        let (pods, desired, budgets) = tokio::join!(
            list_fields::<Pod>(server, ALL_PODS),
            DesiredCounts::read(server, ""),
            list(server, "/apis/policy/v1/poddisruptionbudgets")
        );
        let incomplete: Option<Failure> = desired.as_ref().err().or(budgets.as_ref().err()).cloned();
        let mut listing: Listing = Listing::new(pods?, &budgets.unwrap_or_default());
        desired.into_iter().for_each(|desired| desired.add_to(&mut listing.workloads));
        Ok(Listing { incomplete, ..listing })
    }

    pub fn new(pods: Vec<Pod>, budgets: &[PodDisruptionBudget]) -> Listing {
        let mut listing = Listing { workloads: group(&pods), ..Listing::default() };
        let index = PodIndex::new(if budgets.is_empty() { &[] } else { &pods });
        for PodDisruptionBudget { metadata, spec, status } in budgets {
            let Some(namespace) = metadata.namespace.as_deref().filter(|namespace| !is_own(namespace)) else {
                continue;
            };
            let selected: Vec<&Pod> =
                index.select(namespace, spec.as_ref().and_then(|spec| spec.selector.as_ref()));
            let count = |number: Option<i32>| usize::try_from(number.unwrap_or_default()).unwrap_or_default();
            let ready = || selected.iter().filter(|pod| pod.is_ready());
            let budget = DisruptionBudget {
                allowed: count(status.as_ref().and_then(|status| status.disruptions_allowed.into())),
                nodes: ready().map(|pod| pod.spec.node_name.clone()).collect(),
                pods: ready().map(|pod| format!("{namespace}/{}", pod.metadata.name)).collect(),
                unready: selected.len() - ready().count(),
            };
            listing.budgets.insert(format!("PodDisruptionBudget {namespace}/{}", name(metadata)), budget);
            // A budget for several workloads, such as one for each disk, allows any one of them to be down.
            if let Some(first) = selected.first()
                && count(status.as_ref().and_then(|status| status.desired_healthy.into())) > 0
                && selected.iter().all(|pod| pod.workload() == first.workload())
                && let Some(workload) = listing.workloads.get_mut(&first.workload_name())
            {
                workload.is_protected = true;
            }
        }
        Listing { pods, ..listing }
    }
}
