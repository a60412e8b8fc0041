//! Takes nodes away in turn, but never while another node has not recovered.

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        risk::Risk,
        topology::{Fingerprint, NodeRole},
    },
    faults::Target,
    plan::Plan,
    record::event::Event,
    result::{ExperimentResult, Measure, ReasonKind, former_reasons::UNRECOVERED_PREFIX},
};

use super::state::Session;
use crate::{EngineError, context::ChosenNode};

impl Session {
    /// Returns a plan for each node of a plan with `forEach`, and records their IDs. Returns any other plan, and
    /// one that the cluster cannot run, unchanged.
    ///
    /// # Errors
    /// If there is no usable cluster.
    pub async fn turns(&mut self, plan: &Plan) -> Result<Vec<Plan>, EngineError> {
        let role = match plan.for_each() {
            Some(role) if self.skip_reason(plan).await?.is_none() => role,
            _ => return Ok(vec![plan.clone()]),
        };
        let nodes = self.cluster(&plan.profile).await?.fingerprint().with_role(role).count();
        let turns: Vec<Plan> = (1..=nodes).filter_map(|number| plan.turn(number)).collect();
        let ids = turns.iter().map(|turn| turn.id.clone()).collect();
        self.recorder.record(Event::TurnsPlanned { id: plan.id.clone(), turns: ids });
        Ok(turns)
    }

    /// Remembers if a turn, or an experiment that tests `rejoin`, has left a node broken.
    pub(super) fn note_recovery(&mut self, plan: &Plan, result: &ExperimentResult) {
        let rejoin = ReasonKind::Recovers.of(ClusterFunction::Rejoin.key());
        // A node that rejoined after its budget has a measured time, and does not stop the run.
        let is_missing = result.assertions.iter().any(|assertion| {
            assertion.topic() == rejoin && matches!(assertion.measure, Some(Measure::Censored { .. }))
        });
        let is_unhealthy = result.grounds.iter().any(|ground| ground.topic.kind == ReasonKind::Health);
        if takes_turns(plan) && (is_missing || is_unhealthy) {
            self.unrecovered.insert(result.instance.clone(), plan.id.clone());
        }
    }

    /// Explains why the plan must not take a node away, if an earlier node has not recovered.
    pub(super) fn unrecovered_node(&self, plan: &Plan) -> Option<String> {
        let cluster = &self.clusters.get(&self.settings.cluster_key(&plan.profile))?.handle;
        let earlier = self.unrecovered.get(&cluster.fingerprint().instance).filter(|_| takes_turns(plan))?;
        Some(format!("{UNRECOVERED_PREFIX} from {earlier}, so recoup takes no further node away"))
    }
}

fn takes_turns(plan: &Plan) -> bool {
    plan.turns.is_some() || plan.tests_rejoin()
}

/// The node of a turn. An experiment that reboots only one worker prefers the worker with the most risks.
pub(super) fn choose_node(plan: &Plan, cluster: &Fingerprint, risks: &[Risk]) -> Option<ChosenNode> {
    if let Some(turns) = &plan.turns {
        let why = format!("node {} of {}", turns.number?, cluster.with_role(turns.role).count());
        return Some(ChosenNode {
            target: turns.target(),
            node: turns.node(&cluster.nodes)?.name.clone(),
            why,
        });
    }
    let workers = cluster.with_role(NodeRole::Worker).filter(|_| plan.tests_rejoin());
    let counted: Vec<(usize, &String)> = workers
        .map(|worker| (risks.iter().filter(|risk| risk.nodes.contains(&worker.name)).count(), &worker.name))
        .collect();
    let ((least, _), (most, node)) = (counted.iter().min()?, counted.iter().max()?);
    (most > least).then(|| ChosenNode {
        target: Target::Worker,
        node: (*node).clone(),
        why: "the worker with the most risks".to_owned(),
    })
}
