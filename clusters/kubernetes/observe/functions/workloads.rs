//! Follows the pods of the user's workloads.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use recoup_model::cluster::{
    discovery::{ExposedWorkload, FunctionGap, GapState, Placement},
    drain::Unready,
    workloads::{Owner, Workload, WorkloadClass, Workloads as WorkloadMap},
};
use tokio::time::Instant;

use super::{
    pod_feed::{self, PodFeed},
    prelude::*,
};
use crate::kubernetes::{discovery::unready_pods::diagnose, observe::last_known::LastKnown};

/// How often recoup reads why pods are not ready.
const DIAGNOSIS_PERIOD: Duration = Duration::from_secs(10);
/// The maximum number of workloads in one such round.
const DIAGNOSED: usize = 10;

/// For each workload, when recoup last read why its pods are not ready, and the result.
type Diagnoses = BTreeMap<String, (Instant, Option<Unready>)>;

/// How many ready pods each workload had when the run first saw it.
#[derive(Default)]
pub struct FirstSeen(Mutex<BTreeMap<String, usize>>);

impl FirstSeen {
    /// Whether a workload lacks a pod that an earlier experiment has lost.
    pub(super) fn is_degraded(&self, name: &str, workload: &Workload) -> bool {
        let ready: usize = workload.ready().count();
        let first: usize =
            *self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(name.to_owned()).or_insert(ready);
        ready < first.min(workload.desired.unwrap_or(workload.existing()))
    }
}

/// The workloads that are not add-ons, and had a ready pod before the fault.
pub struct Workloads {
    feed: Arc<PodFeed>,
    before: BTreeMap<String, Before>,
    diagnoses: LastKnown<Arc<Diagnoses>>,
}

/// A workload before the fault.
struct Before {
    class: WorkloadClass,
    placement: Placement,
    ready: usize,
    nodes: BTreeSet<String>,
}

#[async_trait]
impl Probe for Workloads {
    fn permissions() -> &'static [Permission] {
        const {
            &[
                pod_feed::PERMISSION,
                Permission::list("events"),
                Permission::list("deployments.apps"),
                Permission::list("statefulsets.apps"),
                Permission::list("daemonsets.apps"),
                Permission::list("poddisruptionbudgets.policy"),
                // The forecast also reads these.
                Permission::list("persistentvolumes"),
                Permission::list("resourcequotas"),
                Permission::list("services"),
            ]
        }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        let cluster: &KubernetesCluster = opening.cluster;
        let feed: Arc<PodFeed> = opening.feed().await?;
        let mut all: WorkloadMap = feed.first.workloads.clone();
        let is_of_user = |workload: &Workload| {
            !workload.is_add_on && !workload.completes && workload.owner != Owner::Kubelet
        };
        all.retain(|_, workload| is_of_user(workload));
        let degraded: BTreeSet<String> = all
            .iter()
            .filter(|(name, workload)| cluster.observer.first_seen.is_degraded(name, workload))
            .map(|(name, _)| name.clone())
            .collect();
        opening.found.gaps.extend(degraded.iter().map(|name| FunctionGap {
            function: opening.function,
            subject: Some(name.clone()),
            state: GapState::Broken,
            why: "it has fewer ready pods than at the start of the run".to_owned(),
        }));
        all.retain(|_, workload| workload.ready().next().is_some());
        if all.is_empty() {
            return Err(Unopened::Absent("workload other than its add-ons"));
        }
        // Without the permission, the reason for an outage is less precise.
        let volumes: Vec<Value> =
            cluster.api.lb.list("/api/v1/persistentvolumes", REQUEST_TIMEOUT).await.unwrap_or_default();
        let before = all.iter().map(|(name, workload)| {
            let mut before = Before::of(workload, &volumes);
            if !workload.is_per_node() && degraded.contains(name) {
                (before.class, before.placement) = (WorkloadClass::Single, Placement::Degraded);
            }
            (name.clone(), before)
        });
        Ok(Workloads { before: before.collect(), feed, diagnoses: LastKnown::new(Arc::default()) })
    }

    async fn attempt(&self, _: &Tester<'_>) -> Result<Observed, Failure> {
        let all: Arc<WorkloadMap> = self.feed.current()?;
        let mut exposed: Vec<ExposedWorkload> = self
            .before
            .iter()
            .filter_map(|(object, before)| before.compare(object, all.get(object)?))
            .collect();
        let diagnoses: Arc<Diagnoses> = self.diagnoses.get();
        for workload in exposed.iter_mut().filter(|workload| workload.missing > 0) {
            if let Some((_, Some(Unready { why, is_stuck, .. }))) = diagnoses.get(&workload.object) {
                (workload.why, workload.is_stuck) = (Some(why.clone()), *is_stuck);
            }
        }
        self.diagnoses.refresh(DIAGNOSIS_PERIOD, || {
            let incomplete = exposed.iter().filter(|workload| workload.missing > 0);
            let mut due: Vec<(String, BTreeSet<String>)> = incomplete
                .map(|ExposedWorkload { object, .. }| (object.clone(), self.before[object].nodes.clone()))
                .collect();
            due.sort_by_key(|(object, _)| diagnoses.get(object).map(|(read, _)| *read));
            let reader = Arc::clone(&self.feed.reader);
            async move {
                let mut known: Diagnoses = due
                    .iter()
                    .filter_map(|(object, _)| Some((object.clone(), diagnoses.get(object)?.clone())))
                    .collect();
                for (object, nodes) in due.into_iter().take(DIAGNOSED) {
                    let Ok(found) =
                        reader.ask(|server| diagnose(server, &object, &all[&object], &nodes)).await
                    else {
                        break;
                    };
                    known.insert(object, (Instant::now(), found));
                }
                Ok(Arc::new(known))
            }
        });
        Ok(Observed::Workloads(exposed))
    }
}

impl Before {
    fn of(workload: &Workload, volumes: &[Value]) -> Before {
        Before {
            class: workload.class(),
            placement: placement(workload, volumes),
            ready: workload.ready().count(),
            nodes: workload.ready().cloned().collect(),
        }
    }

    /// `None` if the workload is complete and on several nodes, or was scaled to zero.
    fn compare(&self, object: &str, now: &Workload) -> Option<ExposedWorkload> {
        let required: usize = self.ready.min(now.desired.unwrap_or(now.existing()));
        let is_per_node: bool = self.class == WorkloadClass::PerNode;
        let unready_on: Vec<String> = if is_per_node { now.unready_on(&self.nodes) } else { Vec::new() };
        let missing: usize =
            if is_per_node { unready_on.len() } else { required.saturating_sub(now.ready().count()) };
        let nodes: BTreeSet<&String> = now.ready_nodes();
        (required > 0 && (missing > 0 || nodes.len() <= 1)).then(|| ExposedWorkload {
            object: object.to_owned(),
            node: nodes.first().copied().cloned(),
            is_spread: nodes.len() > 1,
            placement: self.placement,
            class: Some(self.class),
            missing,
            unready_on,
            ..ExposedWorkload::default()
        })
    }
}

fn placement(workload: &Workload, volumes: &[Value]) -> Placement {
    let is_used = |volume: &&Value| {
        let pvc: &Value = &volume["spec"]["claimRef"];
        pvc["namespace"] == *workload.namespace && workload.pvcs.contains(text(&pvc["name"]))
    };
    let is_local = |volume: &Value| {
        let terms = items(&volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"]);
        let mut keys = terms
            .flat_map(|term| items(&term["matchExpressions"]))
            .map(|expression| text(&expression["key"]));
        keys.any(|key| key.ends_with("/hostname") || key.contains("/node"))
    };
    match (workload.ready_nodes().len(), workload.ready().count()) {
        _ if workload.is_per_node() => Placement::PerNode,
        (2.., _) => Placement::Spread,
        _ if !workload.pvcs.is_empty() && volumes.iter().filter(is_used).any(is_local) => {
            Placement::LocalVolume
        }
        (_, 1) => Placement::OneReplica,
        _ => Placement::OneNode,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::discovery::workloads::example;

    fn web(nodes: &[&str], desired: Option<usize>) -> Workload {
        let pods = Vec::from_iter(nodes.iter().map(|node| format!("shop StatefulSet web {node}")));
        Workload {
            desired,
            ..example(&Vec::from_iter(pods.iter().map(String::as_str)))
                .into_values()
                .next()
                .unwrap_or_default()
        }
    }

    #[test]
    fn a_replica_is_missing_unless_its_workload_was_scaled_down() {
        let before = Before::of(&web(&["w1", "w2", "w3"], Some(3)), &[]);
        let missing =
            |nodes: &[&str], desired| before.compare("web", &web(nodes, desired)).map(|found| found.missing);
        assert_eq!(missing(&["w2", "w2", "w3"], None), None);
        assert_eq!(missing(&["-", "w2", "w3"], None), Some(1));
        assert_eq!(missing(&["w2", "w3"], Some(3)), Some(1), "the pod cannot be created");
        assert_eq!([missing(&["w2", "w3"], Some(2)), missing(&[], Some(0))], [None; 2]);
    }

    #[test]
    fn only_a_loss_since_the_start_of_the_run_degrades_a_workload() {
        let seen = FirstSeen::default();
        assert!(!seen.is_degraded("web", &web(&["-", "w1", "w2"], Some(3))));
        assert!(seen.is_degraded("web", &web(&["-", "-", "w2"], Some(3))));
        assert!(!seen.is_degraded("web", &web(&["w2"], Some(1))));
    }

    #[test]
    fn the_placement_explains_why_a_workload_depends_on_one_node() {
        let affinity =
            json!({"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname"}]}]});
        let volumes = [
            json!({"spec": {"claimRef": {"namespace": "shop", "name": "data"}, "nodeAffinity": {"required": affinity}}}),
        ];
        for (nodes, pvc, expected) in [
            (&["w1"][..], "other", Placement::OneReplica),
            (&["w1"], "data", Placement::LocalVolume),
            (&["w1", "w1"], "other", Placement::OneNode),
            (&["w1", "w2"], "data", Placement::Spread),
        ] {
            let pods = Vec::from_iter(nodes.iter().map(|node| format!("shop StatefulSet db {node}")));
            let (_, mut workload) =
                example(&Vec::from_iter(pods.iter().map(String::as_str))).pop_first().unwrap();
            workload.pvcs.insert(pvc.into());
            assert_eq!(placement(&workload, &volumes), expected);
        }
    }
}
