//! Models how the controller-manager, the scheduler and kube-proxy reconcile nodes, pods and endpoints.

use std::time::Duration;

use recoup_model::action::Process;

use super::{ELECTED, Owner, Ready, World, timing};
use crate::AuditedWrite;

const MANAGER: usize = 0;
const SCHEDULER: usize = 1;

impl World {
    fn log(&mut self, component: usize, node: usize, verb: &str, object: String) {
        let lease = ELECTED[component].1.to_owned();
        let node = self.nodes[node].name.clone();
        self.writes.push((
            self.now,
            AuditedWrite { lease, node, ago: Duration::ZERO, verb: verb.to_owned(), object },
        ));
    }

    /// Runs one tick of the controller-manager and the scheduler, each only if it has a leader.
    pub fn run_controllers(&mut self) {
        if let Some(manager) = self.active(MANAGER) {
            if self.now >= self.monitor_at {
                self.monitor_at = self.now + timing::NODE_MONITOR;
                self.monitor_nodes(manager);
            }
            self.evict(manager);
            self.scale(manager);
            self.publish_endpoints(manager);
        }
        if self.pods.iter().any(|pod| pod.node.is_none() && !pod.deleting)
            && let Some(scheduler) = self.active(SCHEDULER)
        {
            self.schedule(scheduler);
        }
    }

    fn monitor_nodes(&mut self, manager: usize) {
        // A new leader has not seen any heartbeats yet, so every grace period restarts.
        let since = self.electors[manager][MANAGER].works_from;
        for node in 0..self.nodes.len() {
            let silent = self.now > self.nodes[node].renewed.max(since) + timing::NODE_GRACE;
            if silent && self.nodes[node].ready != Ready::Unknown {
                self.set_ready(node, Ready::Unknown);
                self.log(MANAGER, manager, "patch", format!("nodes/status {}", self.nodes[node].name));
            }
        }
        // If no node is ready, the controller assumes a problem with its own connection, and taints no node
        // (full disruption).
        let all = self.nodes.iter().all(|node| node.ready != Ready::True);
        for node in 0..self.nodes.len() {
            let taint = match self.nodes[node].ready {
                Ready::True => None,
                _ if all => None,
                Ready::False => Some("node.kubernetes.io/not-ready"),
                Ready::Unknown => Some("node.kubernetes.io/unreachable"),
            };
            if taint != self.nodes[node].tainted.map(|(key, _)| key) {
                self.nodes[node].tainted = taint.map(|key| (key, self.now));
                self.log(MANAGER, manager, "patch", format!("nodes {}", self.nodes[node].name));
            }
            if self.nodes[node].ready != Ready::True {
                self.pods.iter_mut().filter(|pod| pod.node == Some(node)).for_each(|pod| pod.ready = false);
            }
        }
    }

    /// Deletes pods whose node is tainted for longer than they tolerate.
    fn evict(&mut self, manager: usize) {
        for index in 0..self.pods.len() {
            let taint = self.pods[index].node.and_then(|node| self.nodes[node].tainted);
            if taint.is_some_and(|(_, since)| self.now >= since + self.toleration) {
                self.delete_pod(manager, index);
            }
        }
    }

    fn delete_pod(&mut self, manager: usize, index: usize) {
        if !std::mem::replace(&mut self.pods[index].deleting, true) {
            self.log(MANAGER, manager, "delete", format!("pods recoup/{}", self.pods[index].name));
        }
    }

    fn scale(&mut self, manager: usize) {
        for (owner, name, requested) in
            [(Owner::Workload, "workload", self.replicas), (Owner::Converge, "converge", self.converged)]
        {
            let own = |world: &World, index: &usize| {
                world.pods[*index].owner == owner && !world.pods[*index].deleting
            };
            let have = (0..self.pods.len()).filter(|index| own(self, index)).count();
            for _ in have..requested {
                let pod = format!("{name}-{}", self.next_pod);
                self.log(MANAGER, manager, "create", format!("pods recoup/{pod}"));
                self.create_pod(pod, owner);
            }
            for _ in requested..have {
                if let Some(last) = (0..self.pods.len()).rfind(|index| own(self, index)) {
                    self.delete_pod(manager, last);
                }
            }
        }
    }

    fn publish_endpoints(&mut self, manager: usize) {
        let ready = self.pods.iter().filter(|pod| pod.owner == Owner::Workload && pod.ready && !pod.deleting);
        let numbers = ready.map(|pod| pod.number);
        if !numbers.clone().eq(self.endpoints.iter().copied()) {
            self.endpoints = numbers.collect();
            self.log(MANAGER, manager, "update", "endpoints recoup/workload".to_owned());
        }
    }

    /// Binds each pending pod to the worker with the fewest pods of the same owner.
    fn schedule(&mut self, scheduler: usize) {
        for index in 0..self.pods.len() {
            if self.pods[index].node.is_some() || self.pods[index].deleting {
                continue;
            }
            let owner = self.pods[index].owner;
            let siblings = |node: &usize| {
                self.pods.iter().filter(|p| p.owner == owner && p.node == Some(*node) && !p.deleting).count()
            };
            let fits =
                |node: &usize| self.nodes[*node].ready == Ready::True && self.nodes[*node].tainted.is_none();
            let Some(node) = (self.planes..self.nodes.len()).filter(fits).min_by_key(siblings) else {
                continue;
            };
            self.pods[index].node = Some(node);
            self.pods[index].container.start_at = self.now + timing::POD_START;
            self.log(
                SCHEDULER,
                scheduler,
                "create",
                format!("pods/binding recoup/{}", self.pods[index].name),
            );
        }
    }

    /// Whether a node's kube-proxy is running and reaches an API server.
    pub fn proxy_works(&self, node: usize) -> bool {
        let process = Process::KubeProxy;
        self.works(node, process) && self.api_responds(node) && !self.is_disconnected(node, process)
    }

    /// Runs one tick, in which each kube-proxy syncs its rules, at most once per [`timing::PROXY_SYNC`].
    pub fn run_proxies(&mut self) {
        for node in 0..self.nodes.len() {
            let behind = self.nodes[node].routes != self.endpoints
                && self.now >= self.nodes[node].synced + timing::PROXY_SYNC;
            if behind && self.proxy_works(node) {
                self.nodes[node].routes.clone_from(&self.endpoints);
                self.nodes[node].synced = self.now;
            }
        }
    }
}
