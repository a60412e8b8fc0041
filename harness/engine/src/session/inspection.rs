//! Inspects each cluster before its first fault.

use recoup_clusters::Cluster;
use recoup_model::{
    cluster::{accepted_risks::accept, risk::Risk},
    faults::Effect,
    plan::Plan,
    record::event::Event,
};

use super::state::Session;
use crate::probing::overhead::measure_load;

impl Session {
    /// Returns the cluster's risks. The first call for a cluster inspects it, and records the result.
    ///
    /// A check tests an application instead of the cluster, and a game day must not give hints.
    pub(super) async fn risks(&mut self, plan: &Plan, cluster: &dyn Cluster) -> Vec<Risk> {
        if self.settings.is_check || plan.gameday.is_some() {
            return Vec::new();
        }
        let instance = &cluster.fingerprint().instance;
        if !self.risks.contains_key(instance)
            && let Some(mut inspection) = cluster.inspect().await
        {
            inspection.unmatched = accept(&mut inspection.risks, &plan.accepted_risks);
            self.risks.insert(instance.clone(), inspection.risks.clone());
            self.recorder.record(Event::Inspected { inspection: Box::new(inspection) });
        }
        self.risks.get(instance).cloned().unwrap_or_default()
    }

    /// The load of the host before the first experiment that takes a node away. It is 0 for recoup's own clusters,
    /// whose load follows from their nodes, and which are still busy right after their creation.
    pub(super) async fn idle_permille(&mut self, plan: &Plan, cluster: &dyn Cluster) -> u32 {
        let fingerprint = cluster.fingerprint();
        let is_foreign: bool = fingerprint.is_existing_on_this_host()
            || self.settings.adopt && !fingerprint.provider.simulated();
        if is_foreign
            && plan.causes(Effect::takes_node)
            && !self.idle_loads.contains_key(&fingerprint.instance)
        {
            self.idle_loads
                .insert(fingerprint.instance.clone(), measure_load(cluster).await.unwrap_or_default());
        }
        self.idle_loads.get(&fingerprint.instance).copied().unwrap_or_default()
    }

    /// Like [`Session::risks`], with the current placement of the pods. An earlier drain or a long outage moves them.
    pub(super) async fn current_risks(&mut self, plan: &Plan, cluster: &dyn Cluster) -> Vec<Risk> {
        let instance: &String = &cluster.fingerprint().instance;
        let mut risks: Vec<Risk> = self.risks(plan, cluster).await;
        if !plan.causes(|effect| effect.takes_node() || *effect == Effect::Drained) {
            return risks;
        }
        if !self.lost_nodes.insert(instance.clone())
            && self.risks.contains_key(instance)
            && plan.causes(Effect::takes_node)
            && let Some(mut latest) = cluster.inspect().await.filter(|latest| latest.unread.is_empty())
        {
            accept(&mut latest.risks, &plan.accepted_risks);
            risks.retain(|risk| !risk.follows_pods());
            risks.extend(latest.risks.into_iter().filter(Risk::follows_pods));
        }
        risks
    }
}
