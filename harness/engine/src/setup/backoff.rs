//! Clears the restart back-off that an earlier experiment has left in a kubelet, which would be measured as a slow
//! recovery.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use recoup_clusters::{Attempt, Cluster, Poll};
use recoup_model::{
    action::{Capability, NodeAction, Unit},
    cluster::observation::{Observation, Observed},
    figure,
};
use tokio::time::{Instant, sleep};

use crate::undo::{in_flight::InFlight, undo_log::SETUP};

/// A kubelet renews its node lease within two seconds of its start, and needs longer on a busy machine.
const LIMIT: Duration = Duration::from_secs(60);
const PERIOD: Duration = Duration::from_millis(500);
const ATTEMPT: Attempt = Attempt { number: 0, timeout: Duration::from_secs(5) };

/// Restarts the kubelets that would delay the next start of a container, and waits until they work again. Returns each
/// finding with what was done about it. `known` are more such nodes, each with the reason.
pub(crate) async fn clear(
    cluster: &Arc<dyn Cluster>,
    in_flight: &InFlight,
    known: Vec<(String, String)>,
) -> Vec<(String, String)> {
    // The cluster may still be recovering from the previous experiment.
    let delayed = match Poll::new(PERIOD, LIMIT).retry(|| cluster.in_backoff(), |_| false).await {
        Ok(delayed) => delayed,
        // The health check comes next and says what is wrong.
        Err(failure) => {
            let finding = format!("it is not known whether a kubelet would delay restarts: {failure}");
            return vec![(finding, "nothing was done about it".into())];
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

async fn restart(cluster: &Arc<dyn Cluster>, in_flight: &InFlight, node: &str) -> String {
    let restart = NodeAction::UnitRestart { unit: Unit::Kubelet };
    if let Err(error) = in_flight.act(cluster, SETUP, node, restart).await {
        return format!("restarting the kubelet failed: {error}");
    }
    let began = Instant::now();
    // The old process has ended, so the next renewal is the new one's.
    let mut before = read_renewal(cluster, node).await;
    while began.elapsed() < LIMIT {
        sleep(PERIOD).await;
        let now = read_renewal(cluster, node).await;
        before = before.or(now);
        if now.is_some() && now != before && is_ready(cluster, node).await {
            return format!(
                "the kubelet was restarted, and works again after {}",
                figure::duration(began.elapsed())
            );
        }
    }
    format!("the kubelet was restarted, and did not work again within {}", figure::duration(LIMIT))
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
