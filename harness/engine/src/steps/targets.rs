//! Resolves a step's target, such as the etcd leader, to nodes when the step begins.

use std::{collections::BTreeSet, time::Duration};

use recoup_clusters::Attempt;
use recoup_model::{
    actions::ApiAction,
    cluster::{
        application::PodStatus,
        observation::{Observation, Observed, PodState, holder_node},
        topology::NodeRole,
    },
    faults::Target,
    record::event::Event,
};

use crate::{
    context::Context,
    error::ExperimentError,
    perform::{SHORT_RETRY_TIMEOUT, request_with_retries},
};

/// The timeout of a query. While the API is down, the probes' last response is used.
const ATTEMPT: Attempt = Attempt { number: 0, timeout: Duration::from_secs(2) };

impl Context {
    /// Finds `count` nodes that match `target`. Uses a node that the schedule avoids only if there is no other.
    pub async fn targets(&self, target: &Target, count: u32) -> Result<Vec<String>, ExperimentError> {
        let mut found = match target {
            Target::RaftLeader => self.etcd_members(true).await?,
            Target::RaftFollower => self.etcd_members(false).await?,
            Target::LeaseHolder(lease) => vec![self.lease_holder(lease).await?],
            Target::ControlPlane | Target::ControlPlanes => self.shuffled_nodes(NodeRole::ControlPlane),
            Target::Worker => self.shuffled_nodes(NodeRole::Worker),
            Target::WorkloadNode => self.workload_nodes().await?,
            Target::WorkloadZone => self.workload_zone().await?,
            Target::Zone(zone) => {
                let nodes = self.cluster.fingerprint().nodes.iter().filter(|node| node.has_zone_like(zone));
                let mut nodes: Vec<String> = nodes.map(|node| node.name.clone()).collect();
                self.targeting.shuffle(&mut nodes);
                nodes
            }
            Target::Zones(zones) => {
                let nodes = self.cluster.fingerprint().nodes.iter().filter(|node| node.is_in(zones));
                nodes.map(|node| node.name.clone()).collect()
            }
            Target::Node(name) => {
                let known = self.cluster.fingerprint().nodes.iter().any(|node| node.name == *name);
                known.then(|| name.clone()).into_iter().collect()
            }
            Target::SameAs(step) => self.targeting.targets_of(*step),
            Target::NodeOf(pods) => {
                let listing = ApiAction::Pods { of: Some(pods.clone()) };
                let pods = request_with_retries(&*self.cluster, &listing, SHORT_RETRY_TIMEOUT).await?.pods;
                self.nodes_of(pods.into_iter().map(|pod| pod.state))
            }
        };
        if let (Target::Worker | Target::WorkloadNode, Some(canaries)) = (target, self.setup.canaries()) {
            found.sort_by_key(|node| *node != canaries.placement.node);
        }
        found.sort_by_key(|node| self.targeting.avoids(node));
        if let Some(chosen) = self.targeting.chosen(target) {
            // A controller is a target only if it was chosen, because it supports no fault except a power-off.
            let mut controllers = self.cluster.fingerprint().controllers.iter().map(|host| &host.name);
            found.extend(controllers.find(|name| **name == chosen.node).cloned());
            found.sort_by_key(|node| *node != chosen.node);
        }
        let requested = if target.is_all() { found.len() } else { count as usize };
        if found.len() < requested || found.is_empty() {
            let requested = requested.max(1);
            let found = found.len();
            return Err(ExperimentError::NoTarget(format!(
                "the step needs {requested} of '{target}', but recoup found {found}"
            )));
        }
        found.truncate(requested);
        Ok(found)
    }

    fn shuffled_nodes(&self, role: NodeRole) -> Vec<String> {
        let mut nodes = self.nodes(role);
        self.targeting.shuffle(&mut nodes);
        nodes
    }

    /// Queries the cluster, and falls back to the probes' last response.
    async fn ask(&self, observation: &Observation) -> Option<Observed> {
        match self.cluster.observe(observation, ATTEMPT).await {
            Ok(response) => Some(response),
            Err(failure) => {
                tracing::debug!(%failure, stream = observation.stream(), "using the last response");
                self.monitoring.last_response(observation)
            }
        }
    }

    /// Returns the node of the Raft leader if `leader` is true, and otherwise the followers' nodes. A
    /// majority of the members must agree on the leader.
    async fn etcd_members(&self, leader: bool) -> Result<Vec<String>, ExperimentError> {
        let mut members = Vec::new();
        for member in self.shuffled_nodes(NodeRole::ControlPlane) {
            if let Some(Observed::Member { id, leader, .. }) =
                self.ask(&Observation::EtcdStatus { member: member.clone() }).await
            {
                members.push((member, id, leader));
            }
        }
        let votes = |id: &String| members.iter().filter(|(_, _, l)| l.as_ref() == Some(id)).count();
        let Some((name, ..)) = members.iter().find(|(_, id, _)| votes(id) * 2 > members.len()) else {
            return Err(ExperimentError::NoTarget(
                "no majority of the etcd members agrees on a leader".into(),
            ));
        };
        Ok(members.iter().map(|(m, ..)| m.clone()).filter(|m| (m == name) == leader).collect())
    }

    async fn lease_holder(&self, lease: &str) -> Result<String, ExperimentError> {
        let Some(Observed::Lease { holder, .. }) =
            self.ask(&Observation::Lease { name: lease.to_owned() }).await
        else {
            return Err(ExperimentError::NoTarget(format!(
                "recoup could not read the holder of the Lease {lease}"
            )));
        };
        let node = holder_node(&holder);
        if self.cluster.fingerprint().nodes.iter().any(|known| known.name == node) {
            return Ok(node.to_owned());
        }
        Err(ExperimentError::NoTarget(format!(
            "the holder {holder:?} of the Lease {lease} is not on a known node"
        )))
    }

    /// Returns the workers that run a ready echo pod. If the application runs on workers, they must
    /// also run one of its ready pods.
    async fn workload_nodes(&self) -> Result<Vec<String>, ExperimentError> {
        let Some(Observed::Pods(pods)) = self.ask(&Observation::Pods).await else { return Ok(Vec::new()) };
        let mut nodes = self.nodes_of(pods.into_iter());
        let Some(parts) = self.targeting.workloads() else { return Ok(nodes) };
        // Use the last recorded state, because the API may be down by now.
        let pods = self.recorder.experiment().into_iter().rev().find_map(|record| match record.event {
            Event::ApplicationSeen { state } => Some(state.pods),
            _ => None,
        });
        let pods = pods
            .into_iter()
            .flatten()
            .filter(|pod| parts.contains(&pod.of) && pod.status == PodStatus::Ready);
        let workers = self.nodes(NodeRole::Worker);
        let theirs: BTreeSet<String> =
            pods.map(|pod| pod.node).filter(|node| workers.contains(node) || nodes.contains(node)).collect();
        if theirs.is_empty() {
            self.recorder.note(
                "no worker runs a ready pod of the application, so the fault may not affect the application",
            );
            return Ok(nodes);
        }
        nodes.retain(|node| theirs.contains(node));
        if nodes.is_empty() {
            let theirs = Vec::from_iter(theirs).join(", ");
            return Err(ExperimentError::NoTarget(format!(
                "the echo pods run on none of the application's nodes ({theirs}); write a suite that \
                 selects the node with `nodeOf`"
            )));
        }
        Ok(nodes)
    }

    /// Returns the nodes of the ready pods, shuffled with the step's seed.
    fn nodes_of(&self, pods: impl Iterator<Item = PodState>) -> Vec<String> {
        let ready = pods.filter(|pod| pod.serves());
        let mut nodes: Vec<String> = ready.filter_map(|pod| pod.node).collect();
        nodes.sort();
        nodes.dedup();
        self.targeting.shuffle(&mut nodes);
        nodes
    }

    /// Returns all nodes in the zone of a node that runs the echo pods. Returns no nodes if no such node
    /// has a zone.
    async fn workload_zone(&self) -> Result<Vec<String>, ExperimentError> {
        let nodes = &self.cluster.fingerprint().nodes;
        let find_zone = |name: &String| nodes.iter().find(|node| node.name == *name)?.zone.clone();
        let mut candidates: Vec<String> = self.workload_nodes().await?;
        candidates.sort_by_key(|node| self.targeting.avoids(node));
        let Some(zone) = candidates.iter().find_map(find_zone) else {
            return Ok(Vec::new());
        };
        Ok(nodes
            .iter()
            .filter(|node| node.zone.as_ref() == Some(&zone))
            .map(|node| node.name.clone())
            .collect())
    }
}
