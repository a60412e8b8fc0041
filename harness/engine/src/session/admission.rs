//! Applies the schedule to the cluster's current state before an experiment, and shows what it would do.

use recoup_clusters::Cluster;
use recoup_model::{
    action::Capability,
    cluster::{inventory::Inventory, quorum::Voters, risk::Risk},
    plan::Plan,
    result::{Reason, ReasonKind},
    schedule::{Rejection, Situation, Slot, schedule},
};
use tokio::sync::OnceCell;

use super::state::Session;
use crate::{
    context::{
        Context, Protection,
        protection::{reject, unreadable},
    },
    error::ExperimentError,
};

impl Session {
    /// What the guards protect during this plan. The first experiment of a run with node events reads the inventory, so
    /// that it shows the cluster before any change.
    pub(super) async fn protection(
        &mut self,
        plan: &Plan,
        cluster: &dyn Cluster,
    ) -> Result<Option<Protection>, ExperimentError> {
        if cluster.capabilities().contains(&Capability::Disposable)
            || !(self.has_node_events || plan.has_node_event())
        {
            return Ok(None);
        }
        let instance: &String = &cluster.fingerprint().instance;
        if !self.protections.contains_key(instance) {
            match Protection::begin(cluster).await {
                Ok(protection) => drop(self.protections.insert(instance.clone(), protection)),
                Err(error) if plan.has_node_event() => return Err(error),
                Err(_) => {}
            }
        }
        Ok(self.protections.get(instance).filter(|_| plan.has_node_event()).cloned())
    }

    pub(super) fn situation<'a>(
        &self,
        plan: &Plan,
        cluster: &'a dyn Cluster,
        risks: &'a [Risk],
        latest: Option<&'a (Inventory, Voters)>,
    ) -> Situation<'a> {
        // `plan` cannot know a run's seed. The rounds of a watch and game days have no preview, and should vary.
        let rotation: u64 =
            if self.remote.is_some() { self.settings.seed } else { plan.trial.saturating_sub(1).into() };
        let protected = latest.map(|(inventory, voters)| (inventory, voters));
        Situation { cluster: cluster.fingerprint(), risks, protected, inventory: None, rotation }
    }

    /// Waits for the cluster to recover, and gives the context the nodes of the schedule. Adds the nodes that the guards
    /// spare to the plan's untested parts.
    ///
    /// # Errors
    /// If the guards reject the experiment.
    pub(super) async fn admit(
        &mut self,
        context: &mut Context,
        plan: &mut Plan,
        risks: &[Risk],
    ) -> Result<(), ExperimentError> {
        let cluster: &dyn Cluster = &*context.cluster;
        context.protection = self.protection(plan, cluster).await?;
        if let Some(protection) = &context.protection {
            protection.await_recovery(cluster, plan, &self.recorder).await?;
        }
        let latest: Option<(Inventory, Voters)> = context.protection.as_ref().map(Protection::latest);
        let slot: Slot = Slot::of(plan, &self.situation(plan, cluster, risks, latest.as_ref()));
        context.targeting.follow(&slot);
        plan.untested.extend(Rejection::summarize(&slot.spared));
        if slot.awaits_members() { Ok(()) } else { reject(&slot.rejections) }
    }
}

/// Computes the schedules that a run would execute on one cluster. Changes nothing.
#[derive(Default)]
pub struct Preview {
    protected: OnceCell<Result<(Inventory, Voters), Reason>>,
}

impl Preview {
    /// The slots of a plan for which [`decide`](crate::requirements::decide) has found no reason to skip it.
    ///
    /// # Errors
    /// If the guards cannot read the cluster.
    pub async fn schedule(
        &self,
        plan: &Plan,
        cluster: &dyn Cluster,
        capabilities: &[Capability],
        risks: &[Risk],
    ) -> Result<Vec<Slot>, Reason> {
        let read = || async {
            let inventory: Inventory = cluster
                .inspected_inventory()
                .await
                .map_err(|error| ReasonKind::Unmet.skip(unreadable(error).to_string()))?;
            Ok((inventory, cluster.voters().await))
        };
        let mut protected: Option<(&Inventory, &Voters)> = None;
        let is_guarded: bool = plan.has_node_event() && !capabilities.contains(&Capability::Disposable);
        if is_guarded || plan.drains_in_turn().is_some() {
            let (inventory, voters) =
                self.protected.get_or_init(read).await.as_ref().map_err(Reason::clone)?;
            protected = Some((inventory, voters));
        }
        let inventory: Option<&Inventory> = protected.map(|(inventory, _)| inventory);
        let protected = protected.filter(|_| is_guarded);
        Ok(schedule(
            plan,
            &Situation { cluster: cluster.fingerprint(), risks, protected, inventory, rotation: 0 },
        ))
    }
}
