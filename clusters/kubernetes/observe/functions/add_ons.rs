//! Follows the pods of the cluster's add-ons.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use recoup_model::cluster::workloads::{Workload, Workloads};

use super::{
    pod_feed::{self, PodFeed},
    prelude::*,
};

pub struct AddOns {
    feed: Arc<PodFeed>,
    /// The nodes on which each add-on was ready before the fault.
    before: BTreeMap<String, BTreeSet<String>>,
}

#[async_trait]
impl Probe for AddOns {
    fn permissions() -> &'static [Permission] {
        const { &[pod_feed::PERMISSION] }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        let feed: Arc<PodFeed> = opening.feed().await?;
        let mut all: Workloads = feed.first.workloads.clone();
        all.retain(|_, workload| workload.is_add_on && workload.is_maintained());
        if all.is_empty() {
            return Err(Unopened::Absent("add-on"));
        }
        for (object, add_on) in &all {
            match add_on.ready().next() {
                Some(_) => opening.offer(object),
                None => opening.skip(object, &pending("no pod is ready")),
            }
        }
        let before =
            all.iter().map(|(name, add_on)| (name.clone(), add_on.ready().cloned().collect())).collect();
        Ok(AddOns { before, feed })
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        let observed: Option<Observed> =
            observe(self.feed.current()?.get(tester.subject), tester.select(&self.before)?);
        observed.ok_or_else(|| pending(format!("{} has no ready pod", tester.subject)))
    }
}

/// `None` if the add-on has no ready pod.
fn observe(add_on: Option<&Workload>, before: &BTreeSet<String>) -> Option<Observed> {
    let add_on: &Workload = add_on?;
    if add_on.is_per_node() {
        return Some(Observed::UnreadyOn(add_on.unready_on(before)));
    }
    add_on.ready().next().map(|_| Observed::ReadyOn(add_on.ready_nodes().into_iter().cloned().collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::discovery::workloads::example;

    #[test]
    fn an_add_on_reports_where_its_pods_are_ready() {
        let observed = |pod: &str| observe(example(&[pod]).values().next(), &["w1".to_owned()].into());
        assert_eq!(observed("kube-system ReplicaSet dns-abc w1"), Some(Observed::ReadyOn(vec!["w1".into()])));
        assert_eq!(observed("kube-system ReplicaSet dns-abc -"), None);
        assert_eq!(observed("kube-system DaemonSet cni -"), Some(Observed::UnreadyOn(vec!["w1".into()])));
    }
}
