//! Splits an experiment into turns, and stops them after a function that has not recovered.

use recoup_model::{
    action::Capability,
    cluster::{function::ClusterFunction, inventory::Inventory, quorum::Voters, risk::Risk},
    plan::Plan,
    record::event::Event,
    result::{AssertionResult, ExperimentResult, Measure, ReasonKind, Topic, Verdict},
    schedule::{Situation, turns},
};

use super::state::Session;
use crate::{EngineError, signals::unless_cancelled};

impl Session {
    /// Returns the plans of the [schedule](recoup_model::schedule::turns), and records their IDs. Returns a plan that the
    /// cluster cannot run unchanged.
    ///
    /// # Errors
    /// If there is no usable cluster.
    pub async fn turns(&mut self, plan: &Plan) -> Result<Vec<Plan>, EngineError> {
        let has_turns: bool =
            plan.for_each().is_some() || plan.follows_risks() || plan.drains_in_turn().is_some();
        if !has_turns || !self.skip_reasons(plan).await?.is_empty() {
            return Ok(vec![plan.clone()]);
        }
        let cluster = self.cluster(&plan.profile).await?;
        let cancel = self.settings.cancel.clone();
        let risks: Vec<Risk> = unless_cancelled(&cancel, self.risks(plan, &*cluster)).await?;
        // If the inventory cannot be read, each turn says so.
        let latest: Option<(Inventory, Voters)> =
            match unless_cancelled(&cancel, self.protection(plan, &*cluster)).await? {
                Ok(protection) => protection.map(|protection| protection.latest()),
                Err(_) => Some(Default::default()),
            };
        // Earlier experiments may have moved pods.
        let current: Option<Inventory> = match plan.drains_in_turn() {
            Some(_) => Some(unless_cancelled(&cancel, cluster.inventory()).await??),
            None => None,
        };
        let situation: Situation<'_> = self.situation(plan, &*cluster, &risks, latest.as_ref());
        let turns: Vec<Plan> = turns(plan, &Situation { inventory: current.as_ref(), ..situation });
        let ids = turns.iter().map(|turn| turn.id.clone()).collect();
        self.recorder.record(Event::TurnsPlanned { id: plan.id.clone(), turns: ids });
        Ok(turns)
    }

    /// Remembers if a turn, or an experiment that tests `rejoin`, has left a node broken.
    pub(super) fn note_recovery(&mut self, plan: &Plan, result: &ExperimentResult) {
        let cluster = self.clusters.get(&self.settings.cluster_key(&plan.profile));
        let is_own: bool =
            cluster.is_some_and(|known| known.handle.capabilities().contains(&Capability::Disposable));
        let is_missing: bool = result.assertions.iter().any(|assertion| stops_the_turns(assertion, is_own));
        let is_unhealthy = result.has_reason(ReasonKind::Health);
        if takes_turns(plan) && (is_missing || is_unhealthy) {
            self.unrecovered.insert(result.instance.clone(), plan.id.clone());
        }
    }

    /// Explains why the plan must not take a node away, if an earlier node has not recovered.
    pub(super) fn unrecovered_node(&self, plan: &Plan) -> Option<String> {
        let cluster = &self.clusters.get(&self.settings.cluster_key(&plan.profile))?.handle;
        let earlier = self.unrecovered.get(&cluster.fingerprint().instance).filter(|_| takes_turns(plan))?;
        Some(format!("the cluster has not recovered from {earlier}, so recoup takes no further node away"))
    }
}

/// Whether the assertion shows that a function has not recovered, and that no further node may be taken away.
fn stops_the_turns(assertion: &AssertionResult, is_own_cluster: bool) -> bool {
    use ClusterFunction::{Api, Applications, PodNetwork, Rejoin, ServiceRouting};
    let topic: Topic = assertion.topic();
    let is_accepted: bool = assertion.verdict == Verdict::Pass;
    let matters: bool = match ClusterFunction::from_key(&topic.subject) {
        None => false,
        Some(Rejoin) => true,
        // The next experiment cannot start without these.
        Some(Api | PodNetwork | ServiceRouting | Applications) => !is_accepted,
        // Each further reboot could break the function on one more node.
        Some(_) => !is_accepted && !is_own_cluster,
    };
    // A function that recovered after its budget has a measured time.
    matters
        && topic.kind == ReasonKind::Recovers
        && matches!(assertion.measure, Some(Measure::Censored { .. }))
}

fn takes_turns(plan: &Plan) -> bool {
    plan.turns.is_some() || plan.tests_rejoin()
}

#[cfg(test)]
mod tests {
    use recoup_model::time::Span;

    use super::*;

    #[test]
    fn on_other_clusters_any_function_that_does_not_recover_stops_the_turns() {
        let never = Measure::Censored { more_than: Span::default() };
        let late = Measure::Measured { value: Span::default(), low: Span::default(), high: Span::default() };
        for (name, verdict, measure, on_own, on_other) in [
            ("recovers service-routing", Verdict::Fail, never, true, true),
            ("recovers service-routing", Verdict::Fail, late, false, false),
            ("available service-routing", Verdict::Fail, never, false, false),
            ("recovers dns", Verdict::Fail, never, false, true),
            ("recovers dns", Verdict::Pass, never, false, false),
            ("recovers rejoin", Verdict::Pass, never, true, true),
        ] {
            let assertion = AssertionResult::new(
                recoup_model::upgrade::topic(name),
                verdict,
                String::new(),
                Some(measure),
            );
            let stops = [true, false].map(|is_own| stops_the_turns(&assertion, is_own));
            assert_eq!(stops, [on_own, on_other], "{assertion:?}");
        }
    }
}
