//! Inspects each cluster before its first fault.

use recoup_clusters::Cluster;
use recoup_model::{
    cluster::{accepted_risks::accept, risk::Risk},
    plan::Plan,
    record::event::Event,
};

use super::state::Session;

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
}
