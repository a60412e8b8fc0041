//! Reports the condition of a simulated cluster's components.

use async_trait::async_trait;
use recoup_model::{
    action::Process,
    cluster::{
        membership::ListedMember,
        observation::{ContainerState, Failure},
        topology::NodeRole,
    },
    time::Span,
};
use tokio::time::sleep;

use super::{
    SimCluster,
    model::{ELECTED, Owner, Ready, timing},
};
use crate::{ClusterHealth, Observer};

#[async_trait]
impl ClusterHealth for SimCluster {
    async fn health(&self) -> Vec<String> {
        sleep(timing::ms(20)).await;
        let world = self.lock_world();
        let mut problems = Vec::new();
        for (index, node) in world.nodes.iter().enumerate() {
            if node.ready != Ready::True || node.tainted.is_some() {
                problems.push(format!("node {} is not ready", node.name));
            }
            if index >= world.planes {
                continue;
            }
            if !world.has_quorum(index) {
                problems.push(format!("etcd member {} has no leader", node.name));
            }
            if !world.api_ready(index) {
                problems.push(format!("the API server on {} is not ready", node.name));
            }
            // No other check detects a standby instance that is down.
            for (process, _) in ELECTED.iter().filter(|(process, _)| world.pid(index, *process).is_none()) {
                problems.push(format!("{process} on {} is not running", node.name));
            }
        }
        for ((_, name), lease) in ELECTED.iter().zip(&world.leases) {
            let age = world.now - lease.renewed;
            if lease.holder.is_empty() || age > world.elections[*name].lease_duration.value.0 {
                problems.push(format!("lease {name} was last renewed {} ago", Span(age)));
            }
        }
        problems
    }

    async fn containers(&self) -> Result<Vec<ContainerState>, Failure> {
        let world = self.lock_world();
        let state = |node: usize, pod: String, name: &str, pid: u32| ContainerState {
            node: world.nodes[node].name.clone(),
            pod,
            name: name.into(),
            id: pid.to_string(),
        };
        let mut all = Vec::new();
        for (index, node) in world.nodes.iter().enumerate() {
            // systemd units are not containers.
            let units = [Process::Kubelet, Process::Containerd];
            for process in node.slots.keys().filter(|process| !units.contains(process)) {
                let name = process.program();
                let pid = world.pid(index, *process);
                all.extend(pid.map(|pid| state(index, format!("{name}-{}", node.name), name, pid)));
            }
        }
        for pod in world.pods.iter().filter(|pod| pod.owner == Owner::Workload && !pod.deleting) {
            if let (Some(node), Some(run)) = (pod.node, &pod.container.running) {
                all.push(state(node, pod.name.clone(), "workload", run.id.pid));
            }
        }
        Ok(all)
    }

    async fn in_backoff(&self) -> Result<Vec<(String, String)>, Failure> {
        let world = self.lock_world();
        let nodes = world.nodes.iter().enumerate().filter_map(|(index, node)| {
            let slots = node.slots.iter().map(|(process, slot)| (process.program(), slot));
            let pods = world.pods.iter().filter(|pod| pod.node == Some(index) && !pod.deleting);
            let ended = slots.chain(pods.map(|pod| (pod.name.as_str(), &pod.container)));
            let recent = ended.filter_map(|(name, slot)| {
                let ago = world.now - slot.recent_end(world.now)?;
                Some(format!("a container of {name} exited {} ago", Span(ago)))
            });
            let recent: Vec<String> = recent.collect();
            (!recent.is_empty()).then(|| (node.name.clone(), recent.join(", ")))
        });
        Ok(nodes.collect())
    }

    async fn etcd_members(&self) -> Result<Vec<ListedMember>, Failure> {
        let world = self.lock_world();
        let planes = self.fingerprint().with_role(NodeRole::ControlPlane).enumerate();
        let members = planes.map(|(index, node)| ListedMember {
            id: super::etcd::id(index),
            name: node.name.clone(),
            peer_urls: vec![format!("https://{}:2380", node.address)],
            client_urls: vec![format!("https://{}:2379", node.address)],
            learner: false,
            reachable: Some(world.works(index, Process::Etcd)),
        });
        Ok(members.chain(world.phantom_members.iter().cloned()).collect())
    }
}
