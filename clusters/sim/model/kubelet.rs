//! Models the kubelets, which renew node Leases, report conditions and run the echo pods.

use recoup_model::action::Process;

use super::{Truth, World, process::Slot, timing};

/// A node's Ready condition, as the API writes it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ready {
    #[default]
    True,
    False,
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    Workload,
    /// The small Deployment of the convergence probe.
    Converge,
    Schedule,
    /// The pod belongs to another Service.
    Other,
}

/// A pod: its object and its container.
#[derive(Debug)]
pub struct Pod {
    pub name: String,
    pub owner: Owner,
    /// The last octet of the pod's IP address.
    pub number: u32,
    pub node: Option<usize>,
    pub ready: bool,
    pub deleting: bool,
    pub restarts: u32,
    pub container: Slot,
}

impl World {
    /// Creates a pending pod.
    pub fn create_pod(&mut self, name: String, owner: Owner) {
        self.next_pod += 1;
        self.pods.push(Pod {
            name,
            owner,
            number: self.next_pod,
            node: None,
            ready: false,
            deleting: false,
            restarts: 0,
            container: Slot::default(),
        });
    }

    /// Runs one tick, in which kubelets renew their node Leases and reconcile their pods.
    pub fn run_kubelets(&mut self) {
        for node in 0..self.nodes.len() {
            let renews = self.now >= self.nodes[node].renew_at;
            let busy = renews || self.pods.iter().any(|pod| pod.node == Some(node));
            if !busy || !self.works(node, Process::Kubelet) {
                continue;
            }
            let api = self.api_responds(node);
            if renews && api {
                self.renew_node(node);
            } else if renews {
                self.nodes[node].renew_at = self.now + timing::secs(1);
            }
            let runtime = self.works(node, Process::Containerd);
            for index in (0..self.pods.len()).rev() {
                if self.pods[index].node == Some(node) && self.run_pod(node, index, api, runtime) {
                    self.pods.remove(index);
                }
            }
        }
        self.pods.retain(|pod| !pod.deleting || pod.node.is_some());
    }

    /// Renews the node's lease and posts its condition.
    fn renew_node(&mut self, node: usize) {
        let revision = self.commit();
        let jitter =
            self.rng.between(timing::NODE_LEASE, timing::NODE_LEASE.mul_f64(timing::NODE_LEASE_JITTER));
        let runtime = &self.nodes[node].slots[&Process::Containerd];
        let lost = runtime.running.as_ref().map_or(runtime.exited, |run| run.frozen);
        let works = lost.is_none_or(|at| self.now < at + timing::RUNTIME_DOWN);
        let node_state = &mut self.nodes[node];
        node_state.renewed = self.now;
        node_state.lease_revision = revision;
        node_state.renew_at = self.now + jitter;
        self.set_ready(node, if works { Ready::True } else { Ready::False });
    }

    pub fn set_ready(&mut self, node: usize, ready: Ready) {
        let was = std::mem::replace(&mut self.nodes[node].ready, ready);
        if was == Ready::True && ready != Ready::True {
            self.note(Truth::NodeNotReady(self.nodes[node].name.clone()));
        }
    }

    /// Reconciles one pod; true if it is gone.
    fn run_pod(&mut self, node: usize, index: usize, api: bool, runtime: bool) -> bool {
        let now = self.now;
        let starts = runtime && self.pods[index].container.running.is_none();
        if starts && !self.pods[index].deleting && now >= self.pods[index].container.start_at {
            let run = self.new_process(node, timing::POD_READY);
            let pod = &mut self.pods[index];
            pod.restarts += u32::from(pod.container.exited.is_some());
            pod.container.running = Some(run);
        }
        let node_ready = self.nodes[node].ready == Ready::True;
        let probed = !self.drops_probes(node, self.pods[index].number);
        let Pod { container, ready, deleting, .. } = &mut self.pods[index];
        let serves = container.running.as_ref().is_some_and(|run| !run.stopped && now >= run.ready);
        if api && node_ready {
            *ready = serves && probed && !*deleting;
        }
        let removable = *deleting && runtime && api;
        removable && now >= *container.removed_at.get_or_insert(now + timing::POD_STOP)
    }
}
