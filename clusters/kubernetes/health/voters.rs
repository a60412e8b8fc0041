//! Finds etcd's voting members, also without access to etcd, and however the members are started.

use std::{net::SocketAddr, time::Duration};

use futures::future::{join_all, select_ok};
use recoup_model::cluster::{
    membership::ListedMember,
    observation::FailureClass,
    ports::ETCD_PEER_PORT,
    quorum::Voters,
    topology::{Node, NodeRole},
};

use crate::{
    ClusterHealth as _, Poll,
    kubernetes::{
        objects::states::{name, ready_condition},
        state::KubernetesCluster,
    },
};

impl KubernetesCluster {
    /// See [`crate::ClusterHealth::voters`].
    pub async fn find_voters(&self) -> Voters {
        let nodes: Vec<&Node> = self.fingerprint.controllers.iter().chain(&self.fingerprint.nodes).collect();
        let mut voters = Voters::default();
        let listed: Option<Vec<ListedMember>> = if self.members.is_empty() {
            self.members_through_pod().await.ok()
        } else {
            self.etcd_members().await.ok()
        };
        if let Some(members) = listed {
            for member in members.iter().filter(|member| !member.learner) {
                match member.outage() {
                    Some(outage) => voters.down.push(outage),
                    None => voters
                        .working
                        .push(member.node(&nodes).map_or(&member.name, |node| &node.name).clone()),
                }
            }
            return voters;
        }
        if self.fingerprint.hosts_with_role(NodeRole::ControlPlane).next().is_none() {
            return voters;
        }
        // Check the workers too, because dedicated etcd nodes do not have the control plane role.
        let checks: Vec<_> = nodes
            .iter()
            .map(|node| async move {
                Poll::retry_times(3, Duration::ZERO, || async { self.runs_etcd(node).await.ok_or(()) })
                    .await
                    .ok()
            })
            .collect();
        let (results, listed) = tokio::join!(join_all(checks), self.list_nodes());
        // Without the list, any node that does not respond may be down.
        let is_unlisted: bool = listed.is_err();
        let listed = listed.unwrap_or_default();
        let unready =
            listed.iter().filter(|node| ready_condition(node).is_some_and(|ready| ready.status != "True"));
        let unready: Vec<&str> = unready.map(|node| name(&node.metadata)).collect();
        for (node, runs) in nodes.iter().zip(results) {
            voters.is_assumed |= runs.is_none();
            match (runs, node.role) {
                (None, NodeRole::ControlPlane) if is_unlisted || unready.contains(&node.name.as_str()) => {
                    voters.possibly_down += 1
                }
                (Some(true), _) | (None, NodeRole::ControlPlane) => voters.working.push(node.name.clone()),
                (Some(false), NodeRole::ControlPlane) => voters.possibly_down += 1,
                _ => {}
            }
        }
        // The members may be external, but they may also listen on another address of the control plane nodes.
        if voters.working.is_empty() {
            let working = self
                .fingerprint
                .hosts_with_role(NodeRole::ControlPlane)
                .map(|node| node.name.clone())
                .collect();
            return Voters { working, is_assumed: true, ..Voters::default() };
        }
        voters
    }

    /// Whether a process accepts connections at an address, as the nodes see it. `None` if no sender pod can tell.
    pub async fn listens(&self, target: SocketAddr) -> Option<bool> {
        self.placed()?;
        // One node may be off.
        let attempts = self.fingerprint.nodes.iter().take(2).map(|node| async move {
            let response =
                self.sender_pod.fetch(node.address, target, "/version", Duration::from_secs(1)).await;
            match response.map_err(|failure| failure.class) {
                Err(FailureClass::Observer) => Err(()),
                Err(FailureClass::Refused | FailureClass::Timeout) => Ok(false),
                _ => Ok(true),
            }
        });
        let attempts: Vec<_> = attempts.map(Box::pin).collect();
        if attempts.is_empty() {
            return None;
        }
        select_ok(attempts).await.ok().map(|(listens, _)| listens)
    }

    /// Whether a process listens on etcd's peer port at the node's address. `None` if the sender pod cannot tell.
    pub async fn runs_etcd(&self, node: &Node) -> Option<bool> {
        self.placed()?;
        let port = SocketAddr::new(node.address, ETCD_PEER_PORT);
        if self.fingerprint.controllers.contains(node) {
            return self.listens(port).await;
        }
        // A member with TLS closes the connection, and a member without TLS responds.
        match self
            .sender_pod
            .fetch(node.address, port, "/version", Duration::from_secs(1))
            .await
            .map_err(|failure| failure.class)
        {
            Err(FailureClass::Observer | FailureClass::Timeout) => None,
            response => Some(response != Err(FailureClass::Refused)),
        }
    }
}
