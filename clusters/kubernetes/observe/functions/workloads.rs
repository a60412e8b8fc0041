//! Follows the pods of the cluster's add-ons and of the user's workloads.
//!
//! Pods on a lost node stay Ready for about 50 s. The observations therefore say on which nodes the ready pods are,
//! and the judge, which knows the faults, decides whether any of them was running.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use recoup_model::cluster::{
    discovery::{ExposedWorkload, Placement},
    observation::{Failure, Observed},
    workloads::{Workload, Workloads},
};
use serde_json::Value;
use tokio::time::Instant;

use super::any_server::pending;
use crate::kubernetes::{
    client::{
        api::{Api, REQUEST_TIMEOUT},
        failure::observer,
    },
    discovery::workloads::{self, ALL_PODS},
    objects::json::{items, text},
    observe::{addresses::Reader, last_known::LastKnown},
    workload::names::pods_in,
};

/// The shortest time between two lists of pods.
const MIN_PERIOD: Duration = Duration::from_secs(3);
/// In large clusters, the time between two lists grows by this much for each pod.
const PERIOD_PER_POD: Duration = Duration::from_millis(15);

/// Lists pods again and again, in the background.
struct PodFeed {
    reader: Arc<Reader>,
    paths: Arc<[String]>,
    period: Duration,
    known: LastKnown<(Instant, Arc<Workloads>)>,
}

impl PodFeed {
    fn new(api: &Arc<Api>, paths: Arc<[String]>, first: Workloads) -> PodFeed {
        let pods: usize = first.values().map(|workload| workload.pods.len().max(1)).sum();
        let period: Duration = MIN_PERIOD.max(PERIOD_PER_POD * u32::try_from(pods).unwrap_or(u32::MAX));
        let known = LastKnown::new((Instant::now(), Arc::new(first)));
        PodFeed { reader: Arc::new(Reader::new(api)), paths, period, known }
    }

    /// The workloads, unless the last list is too old.
    fn current(&self) -> Result<Arc<Workloads>, Failure> {
        self.known.refresh(self.period, || {
            let (reader, paths) = (Arc::clone(&self.reader), Arc::clone(&self.paths));
            async move {
                let listed: Workloads =
                    reader.ask(|server| workloads::list(server, &paths, REQUEST_TIMEOUT)).await?;
                Ok((Instant::now(), Arc::new(listed)))
            }
        });
        let (listed, workloads) = self.known.get();
        let is_current: bool = listed.elapsed() < (self.period + REQUEST_TIMEOUT) * 2;
        is_current.then_some(workloads).ok_or_else(|| observer("recoup cannot list the pods"))
    }
}

/// The add-ons, each with the nodes on which it was ready before the fault.
pub(super) struct AddOns {
    feed: PodFeed,
    pub before: BTreeMap<String, BTreeSet<String>>,
}

impl AddOns {
    pub fn new(api: &Arc<Api>, all: &Workloads) -> AddOns {
        let mut add_ons: Workloads = all.clone();
        add_ons.retain(|_, workload| workload.is_add_on);
        let namespaces: BTreeSet<&String> = add_ons.values().map(|workload| &workload.namespace).collect();
        let paths: Arc<[String]> = namespaces.into_iter().map(|namespace| pods_in(namespace)).collect();
        let before =
            add_ons.iter().map(|(name, add_on)| (name.clone(), add_on.ready().cloned().collect())).collect();
        AddOns { before, feed: PodFeed::new(api, paths, add_ons) }
    }

    pub fn observe(&self, object: &str) -> Result<Observed, Failure> {
        let all: Arc<Workloads> = self.feed.current()?;
        match all.get(object) {
            Some(add_on) if add_on.is_per_node() => {
                let ready: BTreeSet<&String> = add_on.ready_nodes();
                let was_ready =
                    |node: &&String| self.before.get(object).is_some_and(|nodes| nodes.contains(*node));
                let nodes = add_on.pods.iter().map(|pod| &pod.node).filter(was_ready);
                Ok(Observed::UnreadyOn(nodes.filter(|node| !ready.contains(node)).cloned().collect()))
            }
            Some(add_on) if add_on.ready().next().is_some() => {
                Ok(Observed::ReadyOn(add_on.ready_nodes().into_iter().cloned().collect()))
            }
            _ => Err(pending(format!("{object} has no ready pod"))),
        }
    }
}

/// The workloads that are not add-ons, and had a ready pod before the fault.
pub(super) struct UserWorkloads {
    feed: PodFeed,
    before: BTreeMap<String, Placement>,
}

impl UserWorkloads {
    /// Returns `None` if there are no such workloads.
    pub async fn open(api: &Arc<Api>, all: Workloads) -> Option<UserWorkloads> {
        let watched =
            || all.iter().filter(|(_, workload)| !workload.is_add_on && workload.ready().next().is_some());
        watched().next()?;
        // Without the permission, the reason for an outage is less precise.
        let volumes: Vec<Value> =
            api.lb.list("/api/v1/persistentvolumes", REQUEST_TIMEOUT).await.unwrap_or_default();
        let before =
            watched().map(|(name, workload)| (name.clone(), placement(workload, &volumes))).collect();
        Some(UserWorkloads { before, feed: PodFeed::new(api, [ALL_PODS.to_owned()].into(), all) })
    }

    pub fn observe(&self) -> Result<Observed, Failure> {
        let all: Arc<Workloads> = self.feed.current()?;
        // A workload without any pod was scaled to zero or deleted, which the fault has not caused.
        let exposed = self.before.iter().filter_map(|(object, placement)| {
            let nodes: BTreeSet<&String> = all.get(object)?.ready_nodes();
            let node: Option<String> = nodes.first().copied().cloned();
            (nodes.len() <= 1).then(|| ExposedWorkload {
                object: object.clone(),
                node,
                placement: *placement,
            })
        });
        Ok(Observed::Workloads(exposed.collect()))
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
    use serde_json::json;

    use super::*;
    use crate::kubernetes::{discovery::workloads::example, example::cluster};

    #[tokio::test]
    async fn an_add_on_reports_where_its_pods_are_ready() {
        let before = example(&[
            "kube-system ReplicaSet dns-abc w1",
            "kube-system DaemonSet cni w1",
            "shop Cluster db w1",
        ]);
        let mut add_ons = AddOns::new(&cluster("http://127.0.0.1:1", false).api, &before);
        assert_eq!(add_ons.before.len(), 2);
        let [dns, cni] = ["Deployment kube-system/dns", "DaemonSet kube-system/cni"];
        assert_eq!(add_ons.observe(dns), Ok(Observed::ReadyOn(vec!["w1".into()])));
        let after = example(&["kube-system ReplicaSet dns-abc -", "kube-system DaemonSet cni -"]);
        add_ons.feed.known = LastKnown::new((Instant::now(), Arc::new(after)));
        assert!(add_ons.observe(dns).is_err());
        assert_eq!(add_ons.observe(cni), Ok(Observed::UnreadyOn(vec!["w1".into()])));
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
