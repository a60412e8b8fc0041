//! Requests a hash of the data from every etcd member, at the same revision.

use std::time::Duration;

use futures::future::join_all;
use recoup_clusters::Attempt;
use recoup_model::{
    cluster::{
        membership::Hashes,
        observation::{Failure, FailureClass, Observation, Observed},
        topology::NodeRole,
    },
    record::event::Event,
};
use tokio::time::sleep;

use crate::context::Context;

/// The timeout is long because a member reads its entire database to compute the hash.
const ATTEMPT: Attempt = Attempt { number: 0, timeout: Duration::from_secs(30) };

/// Records the hashes. If the members disagree, makes up to `tries` attempts (at least two), because a member
/// may have been compacting.
pub(crate) async fn record(context: &Context, tries: u32) {
    let mut nodes = context.nodes(NodeRole::ControlPlane);
    nodes.retain(|node| {
        context.cluster.observes(&Observation::EtcdHash { member: node.clone(), revision: 0 })
    });
    if nodes.len() < 2 {
        return;
    }
    for left in (0..tries.max(2)).rev() {
        let latest = ask(context, &nodes, 0).await;
        let hashes = match latest.values().flatten().map(|given| given.revision).min() {
            Some(known_to_all) => ask(context, &nodes, known_to_all).await,
            None => latest,
        };
        let first = hashes.values().next();
        if left == 0 || hashes.values().all(|given| given.is_ok() && Some(given) == first) {
            return context.recorder.record(Event::MembersHashed { hashes });
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn ask(context: &Context, nodes: &[String], revision: i64) -> Hashes {
    let each = nodes.iter().map(|node| async move {
        let response =
            context.cluster.observe(&Observation::EtcdHash { member: node.clone(), revision }, ATTEMPT).await;
        let hash = response.and_then(|response| match response {
            Observed::Hashed(hash) => Ok(hash),
            _ => Err(Failure::new(FailureClass::Observer, "the response contains no hash")),
        });
        (node.clone(), hash)
    });
    join_all(each).await.into_iter().collect()
}
