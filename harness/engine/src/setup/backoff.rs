//! Clears the restart back-off that an earlier experiment left in a kubelet, which would be measured as a
//! slow recovery.
//!
//! The kubelet itself resets a back-off only after the container has run for 10 minutes:
//! <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use recoup_clusters::{Attempt, Cluster, Poll};
use recoup_model::{
    action::{Capability, NodeAction, Unit},
    cluster::{
        discovery::{FunctionGap, GapState},
        observation::{Observation, Observed},
    },
    humanize,
};
use tokio::time::{Instant, sleep};

use crate::undo::{in_flight::InFlight, undo_log::SETUP};

/// The timeout for a kubelet to recover. It renews its node Lease within two seconds of starting, or later on
/// a busy host.
const LIMIT: Duration = Duration::from_secs(60);
const PERIOD: Duration = Duration::from_millis(500);
const ATTEMPT: Attempt = Attempt { number: 0, timeout: Duration::from_secs(5) };

/// A back-off, and the action that recoup took.
pub(crate) struct Cleared {
    /// The node whose kubelet recoup restarted.
    node: Option<String>,
    pub finding: String,
    pub remedy: String,
}

/// Restarts the kubelets that would delay the next start of a container, and waits for them to recover. `known` lists
/// additional nodes with a back-off, each with the reason.
pub(crate) async fn clear(
    cluster: &Arc<dyn Cluster>,
    in_flight: &InFlight,
    known: Vec<(String, String)>,
) -> Vec<Cleared> {
    // The cluster may still be recovering from the previous experiment.
    let delayed = match Poll::new(PERIOD, LIMIT).retry(|| cluster.in_backoff(), |_| false).await {
        Ok(delayed) => delayed,
        // The health check runs next and reports the cause.
        Err(failure) => {
            let finding = format!("recoup could not check the kubelets for restart back-offs: {failure}");
            return vec![Cleared { node: None, finding, remedy: "no kubelet was restarted".into() }];
        }
    };
    let can_restart = cluster.capabilities().contains(&Capability::Systemd);
    let delayed: BTreeMap<_, _> = known.into_iter().filter(|_| can_restart).chain(delayed).collect();
    join_all(delayed.into_iter().map(|(node, ended)| async move {
        let remedy = restart(cluster, in_flight, &node).await;
        let finding: String =
            format!("the kubelet of {node} would delay the next restart of a container: {ended}");
        Cleared { node: Some(node), finding, remedy }
    }))
    .await
}

/// Names the restart as a possible cause if a function is broken on such a node. A restarted kubelet reads its files
/// again, which may have changed since its last start.
pub(crate) fn as_cause(cleared: &[Cleared], gaps: &[FunctionGap]) -> Option<String> {
    let node: &String = cleared.iter().filter_map(|one| one.node.as_ref()).find(|node| {
        gaps.iter().any(|gap| gap.state == GapState::Broken && gap.subject.as_ref() == Some(node))
    })?;
    Some(format!(
        "recoup had just restarted the kubelet of {node} to reset its restart back-off, so check that kubelet's \
         configuration"
    ))
}

/// Restarts a kubelet, waits for it to recover, and describes the result.
pub(crate) async fn restart(cluster: &Arc<dyn Cluster>, in_flight: &InFlight, node: &str) -> String {
    let restart = NodeAction::UnitRestart { unit: Unit::Kubelet };
    if let Err(error) = in_flight.act(cluster, SETUP, node, restart).await {
        return format!("restarting the kubelet failed: {error}");
    }
    let began = Instant::now();
    // The old kubelet has exited, so the next renewal comes from the new kubelet.
    let mut before = read_renewal(cluster, node).await;
    while began.elapsed() < LIMIT {
        sleep(PERIOD).await;
        let now = read_renewal(cluster, node).await;
        before = before.or(now);
        if now.is_some() && now != before && is_ready(cluster, node).await {
            return format!(
                "recoup restarted the kubelet, which recovered after {}",
                humanize::duration(began.elapsed())
            );
        }
    }
    format!("recoup restarted the kubelet, but it did not recover within {}", humanize::duration(LIMIT))
}

/// The revision of the last renewal of the node's lease.
async fn read_renewal(cluster: &Arc<dyn Cluster>, node: &str) -> Option<u64> {
    match cluster.observe(&Observation::NodeLease { node: node.to_owned() }, ATTEMPT).await {
        Ok(Observed::Renewed { revision }) => Some(revision),
        _ => None,
    }
}

async fn is_ready(cluster: &Arc<dyn Cluster>, node: &str) -> bool {
    match cluster.observe(&Observation::Nodes, ATTEMPT).await {
        Ok(Observed::Nodes(nodes)) => nodes.iter().any(|seen| seen.name == node && seen.ready == "True"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::function::ClusterFunction;

    use super::*;

    #[test]
    fn a_restart_may_explain_only_what_is_broken_on_its_node() {
        let cleared = [Cleared { node: Some("a".into()), finding: String::new(), remedy: String::new() }];
        let cause = |node: &str, state| {
            let gap = FunctionGap {
                function: ClusterFunction::NewPods,
                subject: Some(node.into()),
                state,
                why: String::new(),
            };
            as_cause(&cleared, &[gap])
        };
        assert!(cause("a", GapState::Broken).unwrap().contains("restarted the kubelet of a"));
        assert_eq!([cause("b", GapState::Broken), cause("a", GapState::Unmeasurable)], [None, None]);
    }
}
