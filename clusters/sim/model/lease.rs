//! Models the leader election of the controller-manager and the scheduler. See `tryAcquireOrRenew` in
//! <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.

use std::time::Duration;

use recoup_model::action::Process;

use super::{World, timing};

/// The two components with their leases, by index.
pub const ELECTED: [(Process, &str); 2] =
    [(Process::KubeControllerManager, "kube-controller-manager"), (Process::KubeScheduler, "kube-scheduler")];

#[derive(Debug, Default)]
pub struct Lease {
    /// `holderIdentity`; empty after a release.
    pub holder: String,
    pub renewed: Duration,
}

/// The in-memory state of one candidate, which is reset when it restarts.
#[derive(Clone, Debug, Default)]
pub struct Elector {
    identity: String,
    next: Duration,
    leading: bool,
    /// When the candidate's controllers start working, after it acquired the Lease.
    pub works_from: Duration,
    /// When the leader's renewals started failing.
    failing: Option<Duration>,
}

impl World {
    pub fn start_elector(&mut self, component: usize, node: usize) {
        let identity = format!("{}_{}", self.nodes[node].name, self.nodes[node].next_pid);
        // Candidates that start together make their first attempts at different times.
        let next = self.now + self.rng.between(Duration::ZERO, timing::secs(2));
        self.electors[node][component] = Elector { identity, next, ..Elector::default() };
    }

    /// Runs one tick. Each candidate whose retry period has passed attempts to acquire or renew its Lease.
    pub fn run_electors(&mut self) {
        for (component, (process, _)) in ELECTED.into_iter().enumerate() {
            for node in 0..self.planes {
                let ending = self.running(node, process).is_none_or(|run| run.ends.is_some());
                if self.now >= self.electors[node][component].next && self.works(node, process) && !ending {
                    self.try_acquire_or_renew(component, node, process);
                }
            }
        }
    }

    fn try_acquire_or_renew(&mut self, component: usize, node: usize, process: Process) {
        let now = self.now;
        let times = self.election_of(component, node);
        let retry = times.retry_period.value.0;
        let asked = self.api_ready(node);
        let elector = &mut self.electors[node][component];
        let lease = &mut self.leases[component];
        let mine = lease.holder == elector.identity;
        let expired = lease.holder.is_empty() || now >= lease.renewed + times.lease_duration.value.0;
        let success = asked && (mine || expired);
        if success {
            lease.holder.clone_from(&elector.identity);
            lease.renewed = now;
            if !std::mem::replace(&mut elector.leading, true) {
                elector.works_from = now + timing::CACHES;
            }
        }
        let failing = (elector.leading && !success).then(|| elector.failing.unwrap_or(now));
        elector.failing = failing;
        // The leader renews without jitter. Other candidates wait up to 2.2 times as long.
        let most = retry.mul_f64(if elector.leading { 1.0 } else { timing::JITTER });
        elector.next = now + self.rng.between(retry, most);
        if success {
            self.commit();
        }
        if failing.is_some_and(|since| now >= since + times.renew_deadline.value.0) {
            // "leaderelection lost": both components exit.
            self.end(node, process);
        }
    }

    /// Models `ReleaseOnCancel`: on SIGTERM, the scheduler clears the holder of its Lease.
    pub fn release(&mut self, component: usize, node: usize) {
        if self.holder(component) == Some(node) && self.api_ready(node) {
            self.leases[component] = Lease { holder: String::new(), renewed: self.now };
        }
    }

    /// The node whose component holds the lease and is not frozen.
    pub fn holder(&self, component: usize) -> Option<usize> {
        let holds = |node: &usize| self.electors[*node][component].identity == self.leases[component].holder;
        (0..self.planes).find(|node| holds(node) && self.works(*node, ELECTED[component].0))
    }

    /// The holder's node, once its caches are filled and while it can write to the API.
    pub fn active(&self, component: usize) -> Option<usize> {
        let filled = |node: &usize| self.now >= self.electors[*node][component].works_from;
        self.holder(component).filter(|node| filled(node) && self.api_ready(*node))
    }
}
