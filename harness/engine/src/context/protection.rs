//! Applies the guards to the current state of a cluster that recoup did not create, before each node event.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_clusters::{Cluster, ClusterError, Poll};
use recoup_model::{
    cluster::{inventory::Inventory, quorum::Voters, topology::NodeRole},
    faults::{Effect, Step},
    humanize,
    plan::{Plan, ResolvedPlan},
    record::event::Activity,
    schedule::{Guards, Rejection},
    suite::Assertion,
    time::Span,
};

use super::Context;
use crate::{error::ExperimentError, record::recorder::Recorder, sync::lock};

/// How long recoup waits for the workloads if the plan has no budget for a recovery.
const DEFAULT_WAIT: Duration = Duration::from_secs(300);
const SHORTEST_WAIT: Duration = Duration::from_secs(30);
const PERIOD: Duration = Duration::from_secs(3);
/// The number of missing objects that a message lists.
const LISTED: usize = 5;

/// What the guards protect on one cluster. Clones share the state.
#[derive(Clone)]
pub struct Protection {
    /// The inventory before the run's first change. Comparing with a later one would lower the bar after each loss.
    start: Arc<Inventory>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    inventory: Inventory,
    voters: Voters,
    /// Whether the last wait timed out, so that another one is pointless.
    has_given_up: bool,
    /// The experiment that has cost the cluster its API.
    api_lost_in: Option<String>,
}

impl Protection {
    /// Reads the inventory at the start of the run.
    pub async fn begin(cluster: &dyn Cluster) -> Result<Protection, ExperimentError> {
        let inventory: Inventory = cluster.inventory().await.map_err(unreadable)?;
        let start: Arc<Inventory> = Arc::new(inventory.clone());
        Ok(Protection { start, state: Arc::new(Mutex::new(State { inventory, ..State::default() })) })
    }

    /// The inventory and etcd's members, as they were last read.
    pub fn latest(&self) -> (Inventory, Voters) {
        let state = lock(&self.state);
        (state.inventory.clone(), state.voters.clone())
    }

    /// Remembers that the API stayed down beyond its budget. Any further node could cause the same outage.
    pub fn note_api_loss(&self, experiment: &str) {
        lock(&self.state).api_lost_in = Some(experiment.to_owned());
    }

    /// The experiment in which the API stayed down beyond its budget.
    pub fn api_lost_in(&self) -> Option<String> {
        lock(&self.state).api_lost_in.clone()
    }

    /// Waits until everything that was ready at the start of the run is ready again, and then reads etcd's members.
    pub async fn await_recovery(
        &self,
        cluster: &dyn Cluster,
        plan: &Plan,
        recorder: &Recorder,
    ) -> Result<(), ExperimentError> {
        if let Some(experiment) = self.api_lost_in() {
            return Err(ExperimentError::Unmet(format!(
                "recoup takes no further node away, because the API stayed down in {experiment}"
            )));
        }
        let limit: Duration = if lock(&self.state).has_given_up { Duration::ZERO } else { wait_limit(plan) };
        let poll: Poll = Poll::new(PERIOD, limit);
        let mut announced: String = String::new();
        let outcome: Result<Inventory, ExperimentError> = loop {
            let error: ExperimentError = match cluster.inventory().await {
                Err(error) => unreadable(error),
                Ok(now) => {
                    let Some(missing) = describe(now.missing_since(&self.start)) else { break Ok(now) };
                    if missing != announced && !limit.is_zero() {
                        recorder.progress_of(
                            Activity::Setup,
                            format!("waiting up to {} before the next node: {missing}", Span(limit)),
                        );
                        announced.clone_from(&missing);
                    }
                    ExperimentError::Unmet(format!(
                        "recoup takes no node away, because the cluster is not as it was at the start of the run: {missing}"
                    ))
                }
            };
            if !poll.again().await {
                break Err(error);
            }
        };
        lock(&self.state).has_given_up = outcome.is_err();
        lock(&self.state).inventory = outcome?.limited_to(&self.start);
        self.read_voters(cluster, plan).await;
        Ok(())
    }

    async fn read_voters(&self, cluster: &dyn Cluster, plan: &Plan) {
        if plan.causes(Effect::takes_node) {
            let voters: Voters = cluster.voters().await;
            lock(&self.state).voters = voters;
        }
    }
}

/// Twice the longest budget of a recovery.
fn wait_limit(plan: &Plan) -> Duration {
    let budgets = plan.assertions.iter().filter_map(|assertion| match assertion {
        Assertion::Recovers(settings) => Some(settings.within.0),
        _ => None,
    });
    budgets.max().map_or(DEFAULT_WAIT, |budget| SHORTEST_WAIT.max(budget * 2))
}

fn describe(mut missing: Vec<String>) -> Option<String> {
    let more: usize = missing.len().saturating_sub(LISTED);
    missing.truncate(LISTED);
    missing.extend((more > 0).then(|| humanize::count(more, "further object")));
    (!missing.is_empty()).then(|| missing.join("; "))
}

/// The error if recoup cannot tell what a node event would stop.
pub fn unreadable(error: ClusterError) -> ExperimentError {
    ExperimentError::Unmet(format!(
        "recoup takes no node away, because it cannot tell what runs there: {error}"
    ))
}

/// Turns the rejections of a step into the error that ends its experiment.
pub fn reject(rejections: &[Rejection]) -> Result<(), ExperimentError> {
    match rejections {
        [] => Ok(()),
        [Rejection::NotHighlyAvailable(why), ..] => Err(ExperimentError::WouldLoseQuorum(why.clone())),
        all => Err(ExperimentError::Unmet(Rejection::summarize(all).join("; "))),
    }
}

impl Context {
    /// Rejects the step with this number if its node event on `nodes` would break a guard.
    pub async fn protect(
        &self,
        plan: &ResolvedPlan,
        number: u32,
        nodes: &[String],
    ) -> Result<(), ExperimentError> {
        let (earlier, step): (&[Step], &Step) =
            (&plan.steps[..number as usize - 1], &plan.steps[number as usize - 1]);
        let Some(protection) = self.protection.as_ref().filter(|_| step.node_event().is_some()) else {
            return Ok(());
        };
        let cluster: &dyn Cluster = &*self.cluster;
        let event_of = |number: u32| earlier.get((number as usize).checked_sub(1)?)?.node_event();
        let mut pending = self.changes.undo_log().pending();
        pending.retain(|entry| event_of(entry.step).is_some());
        let is_plane = |node: &String| {
            cluster.fingerprint().hosts_with_role(NodeRole::ControlPlane).any(|plane| plane.name == *node)
        };
        // Other faults of the experiment may have made pods unready on purpose, or may have stopped the API.
        if pending.is_empty() && earlier.iter().all(|step| !step.is_fault() || step.node_event().is_some()) {
            protection.await_recovery(cluster, plan, &self.recorder).await?;
        } else if pending.is_empty() || nodes.iter().any(is_plane) {
            protection.read_voters(cluster, plan).await;
        }
        pending.retain(|entry| event_of(entry.step).is_some_and(|event| event.takes_node()));
        let mut away: Vec<String> = pending.into_iter().map(|entry| entry.node).collect();
        away.sort();
        away.dedup();
        let (inventory, voters) = protection.latest();
        reject(
            &Guards::new(plan, cluster.fingerprint(), &plan.risks, &inventory, &voters)
                .check(step, nodes, &away),
        )
    }
}
