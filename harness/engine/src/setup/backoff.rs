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
    cluster::observation::{Observation, Observed},
    humanize,
};
use tokio::time::{Instant, sleep};

use crate::undo::{in_flight::InFlight, undo_log::SETUP};

/// The timeout for a kubelet to recover. It renews its node Lease within two seconds of starting, or later on
/// a busy host.
const LIMIT: Duration = Duration::from_secs(60);
const PERIOD: Duration = Duration::from_millis(500);
const ATTEMPT: Attempt = Attempt { number: 0, timeout: Duration::from_secs(5) };

/// Restarts the kubelets that would delay the next start of a container, and waits for them to recover.
/// Returns a description of each back-off and of the action taken. `known` lists additional nodes with a
/// back-off, each with the reason.
pub(crate) async fn clear(
    cluster: &Arc<dyn Cluster>,
    in_flight: &InFlight,
    known: Vec<(String, String)>,
) -> Vec<(String, String)> {
    // The cluster may still be recovering from the previous experiment.
    let delayed = match Poll::new(PERIOD, LIMIT).retry(|| cluster.in_backoff(), |_| false).await {
        Ok(delayed) => delayed,
        // The health check runs next and reports the cause.
        Err(failure) => {
            let finding = format!("recoup could not check the kubelets for restart back-offs: {failure}");
            return vec![(finding, "no kubelet was restarted".into())];
        }
    };
    let can_restart = cluster.capabilities().contains(&Capability::Systemd);
    let delayed: BTreeMap<_, _> = known.into_iter().filter(|_| can_restart).chain(delayed).collect();
    join_all(delayed.into_iter().map(|(node, ended)| async move {
        let remedy = restart(cluster, in_flight, &node).await;
        (format!("the kubelet of {node} would delay the next restart of a container: {ended}"), remedy)
    }))
    .await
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
