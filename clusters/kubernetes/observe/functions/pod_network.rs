//! Succeeds if the client pod on a node reaches the client pod of another node.

use std::{net::SocketAddr, sync::Arc};

use futures::future::select_ok;
use recoup_model::{cluster::observation::FailureClass, humanize};

use super::{
    client_pods::{Pods, fetch_query},
    prelude::*,
};
use crate::kubernetes::{client::http::parse, observe::sender_client::Identity};

/// The number of other nodes that one attempt contacts. One of them may be off.
const PEERS: usize = 2;

pub struct PodNetwork;

#[async_trait]
impl Probe for PodNetwork {
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        if opening.cluster.fingerprint.nodes.len() < 2 {
            Err(Unopened::Absent("second node"))
        } else {
            Ok(Self)
        }
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        let Tester { cluster, subject: node, attempt, .. } = *tester;
        let pods: Arc<Pods> = tester.clients()?.pods();
        let others: Vec<(&String, &(String, SocketAddr))> =
            pods.iter().filter(|(other, _)| *other != node).collect();
        if others.is_empty() {
            return Err(observer("no other node has a client pod"));
        }
        let from = cluster.sender_pod_of(node)?;
        let peers =
            others.iter().cycle().skip(attempt.number as usize % others.len()).take(PEERS.min(others.len()));
        let mut requests = Vec::new();
        for &(_, (name, address)) in peers.clone() {
            requests.push(Box::pin(async move {
                let query = format!("{}&required=true", fetch_query(*address));
                let response = cluster.sender_pod.ask(from, &query, attempt.timeout).await?;
                match parse::<Identity>(response.body.as_bytes()) {
                    Ok(identity) if identity.pod == *name => Ok(()),
                    _ => Err(Failure::new(
                        FailureClass::Misrouted,
                        format!("another pod responded at {address}"),
                    )),
                }
            }));
        }
        // The last error alone could be that of a node that is off.
        select_ok(requests).await.map(|_| Observed::Answered).map_err(|failure| {
            let nodes: String = humanize::list(peers.map(|(peer, _)| peer));
            Failure { message: format!("the requests to pods on {nodes}: {}", failure.message), ..failure }
        })
    }
}
