//! Finds etcd's voting members, also without access to etcd, and however the members are started.

use std::{net::SocketAddr, time::Duration};

use futures::future::join_all;
use recoup_model::cluster::{
    observation::FailureClass,
    ports::ETCD_PEER_PORT,
    quorum::Voters,
    topology::{Node, NodeRole},
};

use crate::{ClusterHealth as _, Poll, kubernetes::state::KubernetesCluster};

impl KubernetesCluster {
    /// See [`crate::ClusterHealth::voters`].
    pub async fn find_voters(&self) -> Voters {
        let nodes: Vec<&Node> = self.fingerprint.nodes.iter().collect();
        let mut voters = Voters::default();
        if !self.members.is_empty()
            && let Ok(members) = self.etcd_members().await
        {
            for member in members.iter().filter(|member| !member.learner) {
                if member.name.is_empty() || member.reachable == Some(false) {
                    voters.down += 1;
                } else {
                    voters.working.push(member.node(&nodes).map_or(&member.name, |node| &node.name).clone());
                }
            }
            return voters;
        }
        if self.fingerprint.with_role(NodeRole::ControlPlane).next().is_none() {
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
        for (node, runs) in nodes.iter().zip(join_all(checks).await) {
            voters.is_assumed |= runs.is_none();
            match (runs, node.role) {
                (Some(true), _) | (None, NodeRole::ControlPlane) => voters.working.push(node.name.clone()),
                (Some(false), NodeRole::ControlPlane) => voters.possibly_down += 1,
                _ => {}
            }
        }
        // The members may be external, but they may also listen on another address of the control plane nodes.
        if voters.working.is_empty() {
            let working =
                self.fingerprint.with_role(NodeRole::ControlPlane).map(|node| node.name.clone()).collect();
            return Voters { working, is_assumed: true, ..Voters::default() };
        }
        voters
    }

    /// Whether a process listens on etcd's peer port at the node's address. `None` if the sender pod cannot tell.
    pub async fn runs_etcd(&self, node: &Node) -> Option<bool> {
        self.placed()?;
        let port = SocketAddr::new(node.address, ETCD_PEER_PORT);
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
