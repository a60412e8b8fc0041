//! Finds health problems by querying every component directly and concurrently.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use k8s_openapi::api::{
    apps::v1::{DaemonSet, Deployment},
    coordination::v1::{Lease, LeaseSpec},
    core::v1::{Node, Pod},
};
use recoup_model::{
    action::Capability,
    cluster::{
        observation::{Conn, LEASES, NodeState},
        topology::NodeRole,
    },
    time::Span,
};
use tokio::time::{Instant, sleep};

use crate::kubernetes::{
    client::{
        api::{REQUEST_TIMEOUT, Server},
        http::Call,
    },
    objects::states::{name, node_state, runs},
    state::KubernetesCluster,
    workload::names::{WORKLOAD, apps, lease_path, pods_in},
};

/// How long recoup waits for the renewal of a Lease. By default, the leader renews every 2 s, and a standby
/// tries to acquire the Lease every 2 to 4.4 s; see `RetryPeriod` and `JitterFactor` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.
const LEASE_WATCH: Duration = Duration::from_secs(6);

impl KubernetesCluster {
    /// See [`crate::ClusterHealth::health`].
    pub async fn find_problems(&self) -> Vec<String> {
        let (mut problems, servers, members, leases, standbys, workload, proxies, stopping) = tokio::join!(
            self.nodes_not_ready(),
            join_all(self.api.servers.iter().map(|server| self.server_not_ready(server))),
            self.members_without_leader(),
            join_all(self.configuration.elections.keys().map(|name| self.watch_renewal(name))),
            self.standbys_missing(),
            self.workload_unavailable(),
            self.proxies_outdated(),
            self.find_stopping(),
        );
        problems.extend(servers.into_iter().flatten());
        problems.extend(members);
        problems.extend(leases.into_iter().flatten());
        problems.extend(standbys);
        problems.extend(workload);
        problems.extend(proxies);
        problems.extend(stopping);
        problems
    }

    async fn nodes_not_ready(&self) -> Vec<String> {
        // The fingerprint has no nodes if the kubeconfig's user lacks permission to list them.
        if self.fingerprint.nodes.is_empty() {
            return Vec::new();
        }
        let listed = match self.list_nodes().await {
            Ok(listed) => listed,
            Err(failure) => return vec![format!("nodes cannot be listed: {failure}")],
        };
        let states: Vec<NodeState> = listed.iter().map(node_state).collect();
        let not_ready = states.iter().filter(|state| state.ready != "True");
        let not_ready =
            not_ready.map(|state| format!("node {} is not ready (Ready is {})", state.name, state.ready));
        // Without access to the nodes, no fault can have removed a node, so a missing node is not a problem.
        // The record still shows that the node left.
        let expected = self.fingerprint.nodes.iter().filter(|_| self.hosts.is_some());
        let missing = expected.filter(|node| states.iter().all(|state| state.name != node.name));
        not_ready
            .chain(missing.map(|node| format!("the Node object of {} does not exist", node.name)))
            .collect()
    }

    /// Checks `/readyz` of one API server. Without access to the nodes, an API server counts only if its host
    /// has a Node object. A cloud provider may replace the other servers, and users do not connect to them
    /// directly.
    async fn server_not_ready(&self, server: &Server) -> Option<String> {
        let node = &server.endpoint;
        let failure = server.call(Conn::Reused, Call::get("/readyz"), REQUEST_TIMEOUT).await.err()?;
        if self.hosts.is_none() {
            let path = format!("/api/v1/nodes?fieldSelector=metadata.name%3D{node}");
            self.api.lb.list::<Node>(path, REQUEST_TIMEOUT).await.ok()?.first()?;
        }
        Some(format!("the API server on {node} is not ready: {failure}"))
    }

    async fn members_without_leader(&self) -> Vec<String> {
        let asked =
            self.members.iter().map(|member| async move { (member, member.status(REQUEST_TIMEOUT).await) });
        let mut problems = Vec::new();
        let mut leaders = BTreeSet::new();
        for (member, status) in join_all(asked).await {
            match status {
                Ok(status) if status.leader() == 0 => {
                    problems.push(format!("the etcd member on {} has no leader", member.node));
                }
                Ok(status) => {
                    leaders.insert(status.leader());
                }
                Err(failure) => {
                    problems.push(format!("the etcd member on {} does not respond: {failure}", member.node))
                }
            }
        }
        if leaders.len() > 1 {
            let leaders: Vec<String> = leaders.iter().map(|leader| format!("{leader:x}")).collect();
            problems.push(format!("etcd members follow different leaders: {}", leaders.join(", ")));
        }
        problems
    }

    /// Waits until the `renewTime` of a Lease changes, and describes the problem if it does not. This does
    /// not depend on the nodes' clocks.
    async fn watch_renewal(&self, name: &str) -> Option<String> {
        let began = Instant::now();
        let mut first: Option<LeaseSpec> = None;
        let mut last = String::new();
        loop {
            match self.api.lb.read::<Lease>(lease_path(name), Duration::from_secs(2)).await {
                Ok(Lease { spec, .. }) => match (&first, spec.unwrap_or_default()) {
                    (Some(before), now) if before.renew_time != now.renew_time => return None,
                    (Some(_), _) => {}
                    (None, now) => first = Some(now),
                },
                Err(failure) => last = format!(" ({failure})"),
            }
            // A short Lease would have expired sooner, so the wait is shorter. A long Lease may be renewed
            // only five times per duration, so the wait is longer.
            let seconds = first.as_ref().and_then(|lease| u64::try_from(lease.lease_duration_seconds?).ok());
            let watch = seconds.map_or(LEASE_WATCH, |seconds| {
                let lease = Duration::from_secs(seconds.max(1));
                LEASE_WATCH.min(lease).max(lease / 3)
            });
            if began.elapsed() > watch {
                return Some(format!("lease {name} was not renewed within {}{last}", Span(watch)));
            }
            sleep(Duration::from_millis(400)).await;
        }
    }

    /// Checks that kube-controller-manager and kube-scheduler run on every control plane node. A standby
    /// holds no Lease, so only the pod status that its kubelet writes shows whether it runs.
    async fn standbys_missing(&self) -> Vec<String> {
        if !self.capabilities.contains(&Capability::StaticPods) {
            return Vec::new();
        }
        let path = format!("{}?labelSelector=tier%3Dcontrol-plane", pods_in("kube-system"));
        let pods = match self.api.lb.list::<Pod>(path, REQUEST_TIMEOUT).await {
            Ok(pods) => pods,
            Err(failure) => return vec![format!("the control plane's pods cannot be listed: {failure}")],
        };
        let mut problems = Vec::new();
        for node in self.fingerprint.with_role(NodeRole::ControlPlane) {
            // Each component has the same name as its lease.
            for component in LEASES {
                let name = format!("{component}-{}", node.name);
                if !pods.iter().any(|pod| self::name(&pod.metadata) == name && runs(pod)) {
                    problems.push(format!("{component} on {} is not running", node.name));
                }
            }
        }
        problems
    }

    /// Checks that the rollout of kube-proxy is complete. A cancelled or killed run restores kube-proxy's
    /// mode without waiting for the rollout.
    async fn proxies_outdated(&self) -> Option<String> {
        if !self.capabilities.contains(&Capability::ProxyMode) {
            return None;
        }
        let path = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy";
        match self.api.lb.read::<DaemonSet>(path, REQUEST_TIMEOUT).await {
            Ok(DaemonSet { metadata, status, .. }) => {
                let status = status.unwrap_or_default();
                let updated = status.updated_number_scheduled.unwrap_or_default();
                let is_seen = status.observed_generation >= metadata.generation;
                (!is_seen || updated < status.desired_number_scheduled)
                    .then(|| "kube-proxy is still rolling out a configuration change".to_owned())
            }
            Err(failure) => Some(format!("kube-proxy's DaemonSet cannot be read: {failure}")),
        }
    }

    /// Checks that all echo pods are available. Returns `None` if the echo pods are not deployed.
    async fn workload_unavailable(&self) -> Option<String> {
        self.placed()?;
        match self.api.lb.read::<Deployment>(apps("deployments", WORKLOAD), REQUEST_TIMEOUT).await {
            Ok(deployment) => {
                let status = deployment.status.unwrap_or_default();
                let [available, requested] =
                    [status.available_replicas, status.replicas].map(Option::unwrap_or_default);
                (available < requested || requested == 0)
                    .then(|| format!("{available} of {requested} echo pods are available"))
            }
            Err(failure) => Some(format!("the Deployment of the echo pods cannot be read: {failure}")),
        }
    }
}
