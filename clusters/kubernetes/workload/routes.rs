//! Checks that every node routes Service traffic to all echo pods, and to no other pod.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use futures::future::{join_all, try_join_all};
use k8s_openapi::api::{apps::v1::DaemonSet, core::v1::Pod, discovery::v1::EndpointSlice};
use recoup_model::{
    action::NodeAction,
    cluster::{
        observation::Failure,
        topology::{Node, NodeRole, next_worker},
    },
    suite::Routing,
    time::Span,
};
use tokio::time::{Instant, sleep};

use super::{
    manifests,
    names::{NAMESPACE, RENEWED, core, pods_in, workload_pods},
};
use crate::{
    ClusterError, Fixture, Nodes as _,
    error::while_doing,
    kubernetes::{
        client::api::{REQUEST_TIMEOUT, Server},
        objects::{
            states::{deleting, idle, name},
            waiting::wait_for,
        },
        state::{DeployedWorkload, KubernetesCluster, parse_address},
    },
};

/// The number of requests per pod in one check. With two pods and random load balancing, 20 requests miss a
/// given pod once in a million checks.
const REQUESTS: usize = 10;
/// How long a node may take to apply a Service change, which normally takes a second or two. After this time,
/// recoup replaces the node's kube-proxy pod, unless kube-proxy is busy.
const FOLLOW_LIMIT: Duration = Duration::from_secs(10);
/// Replaces [`FOLLOW_LIMIT`] on clusters that recoup did not create, where kube-proxy may sync less often. In
/// GKE, it syncs at most every 10 s (`--iptables-min-sync-period`).
const OTHERS_FOLLOW_LIMIT: Duration = Duration::from_secs(30);
/// How long a new kube-proxy may take to start and write its rules. After this time, the probes skip the
/// node.
const REPAIR_LIMIT: Duration = Duration::from_secs(40);
/// The interval between readings of kube-proxy's CPU time.
const ROUND: Duration = Duration::from_secs(5);
/// kube-proxy counts as busy if it uses this much CPU time in a [`ROUND`], which is 2 % of a core. For
/// comparison, a kube-proxy that needed 30 s per sync on a saturated host used 7 %. Metrics cannot be used,
/// because they show a sync only after it has finished.
const BUSY: Duration = Duration::from_millis(100);

/// The reason why a Service does not route to exactly the echo pods.
#[derive(Debug, thiserror::Error)]
enum RouteError {
    #[error("the ready endpoints are {ready:?}, but should be {expected:?}")]
    WrongEndpoints { ready: BTreeSet<String>, expected: BTreeSet<String> },
    #[error("a request reached {0}, which is not one of the current echo pods")]
    WrongPod(String),
    #[error("no request reached {}", .0.join(", "))]
    MissedPods(Vec<String>),
    #[error(transparent)]
    Request(#[from] Failure),
}

/// A problem with the Service routes of one node.
struct RouteProblem {
    finding: String,
    /// How recoup handled the problem.
    remedy: String,
    /// Whether the probes skip the node's route.
    is_skipped: bool,
}

/// Whether kube-proxy runs, either as a DaemonSet (kubeadm) or as static pods (GKE).
pub async fn has_kube_proxy(lb: &Server) -> Result<bool, ClusterError> {
    match runs_kube_proxy(lb).await {
        Err(failure) if matches!(failure.status, Some(403 | 404)) => Ok(false),
        found => found.map_err(while_doing("look for kube-proxy")),
    }
}

async fn runs_kube_proxy(lb: &Server) -> Result<bool, Failure> {
    let path = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy";
    let status = lb.read::<DaemonSet>(path, REQUEST_TIMEOUT).await?.status.unwrap_or_default();
    // On a new cluster, the DaemonSet's status may not be set yet.
    if status.desired_number_scheduled > 0 || status.observed_generation.is_none() {
        return Ok(true);
    }
    // With Calico's eBPF mode, the DaemonSet selects no node. The same is true in GKE, where kube-proxy may
    // run as static pods.
    let path = format!("{}?labelSelector=component%3Dkube-proxy&limit=1", pods_in("kube-system"));
    Ok(!lb.list_at_once::<Pod>(path, REQUEST_TIMEOUT).await?.is_empty())
}

async fn kube_proxies(lb: &Server, node: &str) -> Result<Vec<Pod>, Failure> {
    let selector = format!("labelSelector=k8s-app%3Dkube-proxy&fieldSelector=spec.nodeName%3D{node}");
    let path = format!("{}?{selector}", pods_in("kube-system"));
    lb.list(path, REQUEST_TIMEOUT).await
}

/// Suggests to the cluster's owner how to fix a node that does not apply Service changes. Does not modify the
/// cluster.
async fn advise_owner(lb: &Server, node: &str) -> String {
    match kube_proxies(lb, node).await {
        Ok(pods) => match pods.iter().find(|pod| !deleting(&pod.metadata)) {
            Some(pod) => format!(
                "kube-proxy on {node} does not apply Service changes; restart its pod with `kubectl \
                 -n kube-system delete pod {}`",
                name(&pod.metadata)
            ),
            None => {
                format!(
                    "no kube-proxy pod is running on {node}, so another component must route its Service \
                     traffic"
                )
            }
        },
        Err(failure) => format!("could not check whether kube-proxy is running on {node}: {failure}"),
    }
}

/// The workers whose requests may reach no pod, because the traffic policy is `Local` and there are more
/// workers than pods.
fn cut_off(nodes: &[Node], routing: Routing, has_pod: impl Fn(&str) -> bool) -> Vec<String> {
    let is_cut_off = |worker: &&Node| {
        let requested = match routing {
            Routing::Local => Some(*worker),
            Routing::External => next_worker(nodes, &worker.name),
            Routing::Even | Routing::SessionAffinity => None,
        };
        requested.is_some_and(|node| !has_pod(&node.name))
    };
    let workers = nodes.iter().filter(|node| node.role == NodeRole::Worker);
    workers.filter(is_cut_off).map(|worker| worker.name.clone()).collect()
}

impl KubernetesCluster {
    /// Checks the Service routes of all nodes concurrently. The probes skip a node whose route does not work.
    /// On a cluster that recoup created, recoup first tries to repair the route by replacing the node's
    /// kube-proxy pod.
    pub async fn check_routes(
        &self,
        placed: &DeployedWorkload,
        routing: Routing,
        deadline: Instant,
    ) -> Result<Fixture, ClusterError> {
        let nodes = &self.fingerprint.nodes;
        if let Some((_, target)) = placed.pods.values().next() {
            for node in nodes {
                let what = format!("the sender pod on {} to reach an echo pod", node.name);
                wait_for(what, deadline, || self.sender_pod.identify(node.address, *target, REQUEST_TIMEOUT))
                    .await?;
            }
        }
        let pods =
            wait_for("the echo pods", deadline, || self.api.lb.list::<Pod>(workload_pods(), REQUEST_TIMEOUT));
        let pods: BTreeSet<String> = pods.await?.iter().map(|pod| name(&pod.metadata).to_owned()).collect();
        let mut services = vec![self.renew_service(&pods, deadline).await?];
        // The main Service reaches every pod only with even routing. A node that has rules for the new
        // Service also has rules for the main Service.
        if routing == Routing::Even {
            services.push(placed.service);
        }
        let checks: Vec<_> =
            nodes.iter().map(|node| self.check_route(node, &services, &pods, deadline)).collect();
        let mut fixture = Fixture {
            unrouted: cut_off(nodes, routing, |node| placed.pods.contains_key(node)),
            ..Fixture::default()
        };
        if !fixture.unrouted.is_empty() {
            let workers = fixture.unrouted.join(", ");
            let finding =
                format!("there are more workers than echo pods, so requests from {workers} may reach no pod");
            fixture
                .preconditions
                .push((finding, "the Service's routes on these workers are not measured".to_owned()));
        }
        for (node, found) in nodes.iter().zip(join_all(checks).await) {
            let Some(RouteProblem { finding, remedy, is_skipped }) = found? else { continue };
            if is_skipped {
                fixture.unrouted.push(node.name.clone());
            }
            fixture.preconditions.push((finding, remedy));
        }
        self.flush_conntrack(placed, &mut fixture).await?;
        Ok(fixture)
    }

    /// Deletes the conntrack entries of connections to the Service on every node.
    ///
    /// A connection attempt to a deleted pod keeps its entry for two minutes (`nf_conntrack_tcp_timeout_syn_sent`). A
    /// new connection that reuses its port in that time goes to the same pod, whatever kube-proxy's rules are by then.
    /// A sender pod with 50 connections per second cycles through all ports in about that time.
    /// For the default, see
    /// <https://github.com/torvalds/linux/blob/master/Documentation/networking/nf_conntrack-sysctl.rst>.
    async fn flush_conntrack(
        &self,
        placed: &DeployedWorkload,
        fixture: &mut Fixture,
    ) -> Result<(), ClusterError> {
        let Some(hosts) = &self.hosts else { return Ok(()) };
        let address = placed.service.ip();
        let family = if address.is_ipv4() { "ipv4" } else { "ipv6" };
        // conntrack prints the entries to stdout and their count to stderr, and fails if no entry matched.
        let requested = match placed.node_port {
            Some(port) => format!("--orig-port-dst {port}"),
            None => format!("--orig-dst {address}"),
        };
        let script = format!("conntrack -D -f {family} -p tcp {requested} 2>&1 > /dev/null || true");
        let nodes = &self.fingerprint.nodes;
        let forgotten = nodes.iter().map(|node| hosts.shell(&node.name, &script));
        for (node, text) in nodes.iter().zip(try_join_all(forgotten).await?) {
            if !text.contains("flow entries have been deleted") {
                fixture.preconditions.push((
                    format!(
                        "old connections to the Service could not be removed from conntrack on {}: {}",
                        node.name,
                        text.trim()
                    ),
                    "requests may be routed to pods of an earlier experiment for two minutes".to_owned(),
                ));
            }
        }
        Ok(())
    }

    /// Recreates a Service, waits until its EndpointSlices contain all echo pods, and returns its address.
    ///
    /// A stuck kube-proxy has no rules for this new Service. Its rules for the main Service may still be
    /// correct by chance, because that Service persists between experiments.
    async fn renew_service(
        &self,
        pods: &BTreeSet<String>,
        deadline: Instant,
    ) -> Result<SocketAddr, ClusterError> {
        let lb = &self.api.lb;
        let path = format!("{}/{RENEWED}", core("services"));
        let what = format!("the Service {RENEWED} to be deleted");
        wait_for(what, deadline, || lb.delete(&path, REQUEST_TIMEOUT)).await?;
        manifests::service(RENEWED, Routing::Even).apply(lb, deadline).await?;
        // Read EndpointSlices, because the Endpoints controller may be busy for minutes after many Services
        // were deleted.
        let slices =
            format!("/apis/{}/namespaces/{NAMESPACE}", manifests::discovery(&self.fingerprint.kubernetes));
        let path = format!("{slices}/endpointslices?labelSelector=kubernetes.io%2Fservice-name%3D{RENEWED}");
        let what = format!("the Service {RENEWED} to have the echo pods as endpoints");
        wait_for(what, deadline, || async {
            let slices = lb.list::<EndpointSlice>(&path, REQUEST_TIMEOUT).await?;
            let ready = slices.into_iter().flat_map(|slice| slice.endpoints).filter(|endpoint| {
                endpoint.conditions.as_ref().is_some_and(|conditions| conditions.ready == Some(true))
            });
            let known: BTreeSet<String> = ready.filter_map(|endpoint| endpoint.target_ref?.name).collect();
            if known == *pods {
                Ok(())
            } else {
                Err(RouteError::WrongEndpoints { ready: known, expected: pods.clone() })
            }
        })
        .await?;
        parse_address(self.read_service(RENEWED).await?.cluster_ip.as_deref())
    }

    /// Checks the Service routes of one node. Returns `None` if they work.
    async fn check_route(
        &self,
        node: &Node,
        services: &[SocketAddr],
        pods: &BTreeSet<String>,
        deadline: Instant,
    ) -> Result<Option<RouteProblem>, ClusterError> {
        let name = &node.name;
        let began = Instant::now();
        let limit = deadline.min(began + if self.own { FOLLOW_LIMIT } else { OTHERS_FOLLOW_LIMIT });
        let mut earlier_cpu = None;
        let (last, is_busy) = loop {
            let routed = self.wait_for_routes(node, services, pods, deadline.min(Instant::now() + ROUND));
            let Err(ClusterError::TimedOut { last, .. }) = routed.await else { return Ok(None) };
            let cpu = self.read_proxy_cpu(name).await;
            let is_busy = cpu.zip(earlier_cpu).is_some_and(|(now, earlier)| now >= earlier + BUSY);
            let may_catch_up = is_busy && Instant::now() + REPAIR_LIMIT < deadline;
            if Instant::now() >= limit && !may_catch_up {
                break (last, is_busy);
            }
            earlier_cpu = cpu;
        };
        let waited = Span(began.elapsed());
        let finding = format!("the Service's route on {name} was not updated within {waited}: {last}");
        if is_busy {
            // A new kube-proxy would have to write all rules again.
            let remedy =
                format!("kube-proxy is slow, not stuck: the Service's route on {name} is not measured");
            return Ok(Some(RouteProblem { finding, remedy, is_skipped: true }));
        }
        if !self.own {
            let advice = advise_owner(&self.api.lb, name).await;
            let remedy = format!("the Service's route on {name} is not measured; {advice}");
            return Ok(Some(RouteProblem { finding, remedy, is_skipped: true }));
        }
        self.replace_kube_proxy(name, deadline).await?;
        // The old kube-proxy's rules stay until the new one has written its own.
        sleep(Duration::from_secs(1)).await;
        let limit = deadline.min(Instant::now() + REPAIR_LIMIT);
        let is_skipped = self.wait_for_routes(node, services, pods, limit).await.is_err();
        let remedy = if is_skipped {
            format!("restarting kube-proxy did not help, so the Service's route on {name} is not measured")
        } else {
            format!("recoup restarted kube-proxy on {name}, and the route works now")
        };
        Ok(Some(RouteProblem { finding, remedy, is_skipped }))
    }

    /// The total CPU time of a node's kube-proxy, or `None` if kube-proxy is frozen or the node is
    /// unreachable.
    async fn read_proxy_cpu(&self, node: &str) -> Option<Duration> {
        Some(self.act(node, &NodeAction::ReadProxyStatus).await.ok()?.proxy?.cpu.0)
    }

    /// Waits until a node's routes lead to every pod.
    async fn wait_for_routes(
        &self,
        node: &Node,
        services: &[SocketAddr],
        pods: &BTreeSet<String>,
        deadline: Instant,
    ) -> Result<(), ClusterError> {
        for service in services {
            let what = format!("the Service's route on {}", node.name);
            wait_for(what, deadline, || self.try_route(node, *service, pods)).await?;
        }
        Ok(())
    }

    /// Sends concurrent requests to `service` from `node`. Every request must succeed, and together they must
    /// reach exactly `pods`.
    async fn try_route(
        &self,
        node: &Node,
        service: SocketAddr,
        pods: &BTreeSet<String>,
    ) -> Result<(), RouteError> {
        let ask = |_| self.sender_pod.identify(node.address, service, Duration::from_secs(1));
        let asked: Vec<_> = (0..REQUESTS * pods.len().max(1)).map(ask).collect();
        let mut seen = BTreeSet::new();
        for response in join_all(asked).await {
            let pod = response?.pod;
            if !pods.contains(&pod) {
                return Err(RouteError::WrongPod(pod));
            }
            seen.insert(pod);
        }
        let missing: Vec<String> = pods.difference(&seen).cloned().collect();
        if missing.is_empty() { Ok(()) } else { Err(RouteError::MissedPods(missing)) }
    }

    /// Deletes the node's kube-proxy pod once, and waits until it is gone.
    async fn replace_kube_proxy(&self, node: &str, deadline: Instant) -> Result<(), ClusterError> {
        let doing = || while_doing(format!("replace kube-proxy on {node}"));
        let lb = &self.api.lb;
        let system = pods_in("kube-system");
        let old = kube_proxies(lb, node).await.map_err(doing())?;
        for pod in &old {
            // A hanging kube-proxy would use up its full grace period of 30 s.
            lb.delete_pod(&system, name(&pod.metadata), 5, REQUEST_TIMEOUT).await.map_err(doing())?;
        }
        let gone = wait_for(format!("kube-proxy on {node} to be deleted"), deadline, || async {
            let left = match kube_proxies(lb, node).await {
                Ok(left) => left,
                Err(failure) => return Ok(Err(doing()(failure))),
            };
            let is_old = |pod: &&Pod| old.iter().any(|old| old.metadata.name == pod.metadata.name);
            let Some(pod) = left.iter().find(is_old) else { return Ok(Ok(())) };
            if deleting(&pod.metadata) && idle(pod) {
                // The DaemonSet creates the replacement only after the Pod object is gone, and older kubelets
                // are slow to delete it.
                let _ = lb.delete_pod(&system, name(&pod.metadata), 0, REQUEST_TIMEOUT).await;
            }
            Err("the old pod still exists")
        });
        gone.await?
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use async_trait::async_trait;
    use recoup_model::{
        action::{ActionReport, ProxyWork},
        cluster::configuration::Configuration,
    };
    use serde_json::{Value, json};
    use wiremock::{
        Mock, MockServer, ResponseTemplate,
        matchers::{method, path},
    };

    use super::*;
    use crate::{
        Nodes,
        kubernetes::{
            example::{cluster, server},
            host::Hosts,
        },
    };

    /// Otherwise, the kube-proxy experiments would be inconclusive instead of skipped.
    #[tokio::test]
    async fn a_daemon_set_without_pods_does_not_count_as_kube_proxy() {
        let found = async |status: Value, static_pods: Value| {
            let api = MockServer::start().await;
            let responses = [
                ("/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy", json!({ "status": status })),
                ("/api/v1/namespaces/kube-system/pods", json!({ "items": static_pods })),
            ];
            for (at, body) in responses {
                let response = ResponseTemplate::new(200).set_body_json(body);
                Mock::given(path(at)).respond_with(response).mount(&api).await;
            }
            has_kube_proxy(&server(&api.uri())).await.unwrap()
        };
        let none = json!({ "desiredNumberScheduled": 0, "observedGeneration": 2 });
        assert!(!found(none.clone(), json!([])).await);
        assert!(found(none, json!([{ "metadata": { "name": "kube-proxy-gke-1" } }])).await);
        assert!(found(json!({ "desiredNumberScheduled": 3, "observedGeneration": 2 }), json!([])).await);
        assert!(found(json!({ "desiredNumberScheduled": 0 }), json!([])).await, "not counted yet");
        let without = MockServer::start().await;
        assert!(!has_kube_proxy(&server(&without.uri())).await.unwrap(), "there is no DaemonSet");
    }

    /// Checks a node whose sender pod never responds; returns the result and the number of deleted pods.
    async fn check(own: bool) -> (Result<Option<RouteProblem>, ClusterError>, usize) {
        let api = MockServer::start().await;
        let pods = json!({ "items": [{ "metadata": { "name": "kube-proxy-abcde" } }] });
        let pods = ResponseTemplate::new(200).set_body_json(pods);
        Mock::given(method("GET")).and(path(pods_in("kube-system"))).respond_with(pods).mount(&api).await;
        Mock::given(method("DELETE")).respond_with(ResponseTemplate::new(200)).mount(&api).await;
        let cluster = cluster(&api.uri(), own);
        let service: SocketAddr = ([127, 0, 0, 1], 1).into();
        let node = &cluster.fingerprint.nodes[0];
        let pods = BTreeSet::from(["workload-x".to_owned()]);
        let deadline = Instant::now() + Duration::from_secs(1);
        let found = cluster.check_route(node, &[service], &pods, deadline).await;
        let requests = api.received_requests().await.unwrap();
        (found, requests.iter().filter(|request| request.method == "DELETE").count())
    }

    #[test]
    fn a_worker_that_may_reach_no_pod_is_not_measured() {
        let nodes = ["cp1", "w1", "w2", "w3"].map(|name| {
            let role = if name == "cp1" { NodeRole::ControlPlane } else { NodeRole::Worker };
            Node { name: name.to_owned(), role, zone: None, address: [10, 0, 0, 1].into() }
        });
        let without = |routing| cut_off(&nodes, routing, |node| ["w1", "w2"].contains(&node)).join(" ");
        assert_eq!([Routing::Local, Routing::External, Routing::Even].map(without), ["w3", "w2", ""]);
    }

    #[tokio::test]
    async fn a_kube_proxy_is_replaced_only_on_clusters_that_recoup_created() {
        let ((found, deleted), (repaired, deleted_own)) = tokio::join!(check(false), check(true));
        assert_eq!(deleted, 0);
        let RouteProblem { finding, remedy, is_skipped } = found.unwrap().unwrap();
        assert!(finding.starts_with("the Service's route on c-worker was not updated"), "{finding}");
        assert!(
            is_skipped && remedy.contains("kube-proxy on c-worker does not apply Service changes"),
            "{remedy}"
        );
        assert!(remedy.contains("`kubectl -n kube-system delete pod kube-proxy-abcde`"), "{remedy}");
        // The mock never removes the pod, so the repair fails.
        assert!(deleted_own > 0 && repaired.is_err());
    }

    /// A node whose kube-proxy has used the given percentage of a core since the given instant.
    struct Proxy(u32, Instant);

    #[async_trait]
    impl Nodes for Proxy {
        async fn act(&self, _: &str, _: &NodeAction) -> Result<ActionReport, ClusterError> {
            let work = ProxyWork { cpu: Span(self.1.elapsed() * self.0 / 100), ..ProxyWork::default() };
            Ok(ActionReport { proxy: Some(work), ..ActionReport::default() })
        }
    }

    #[async_trait]
    impl Hosts for Proxy {
        async fn shell(&self, _: &str, _: &str) -> Result<String, ClusterError> {
            unreachable!("a route's check runs no script")
        }

        async fn configuration(&self) -> Result<Configuration, ClusterError> {
            unreachable!("a route's check reads no settings")
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_kube_proxy_is_not_deleted_for_being_slow() {
        let check = async |percent| {
            let began = Instant::now();
            let pods = BTreeSet::from(["workload-x".to_owned()]);
            let mut cluster = cluster("http://127.0.0.1:1", true);
            cluster.hosts = Some(Arc::new(Proxy(percent, began)));
            let node = &cluster.fingerprint.nodes[0];
            let service = ([127, 0, 0, 1], 1).into();
            let found = cluster.check_route(node, &[service], &pods, began + Duration::from_secs(120)).await;
            (found, began.elapsed().as_secs())
        };
        let (slow, waited) = check(10).await;
        assert!(slow.unwrap().unwrap().remedy.starts_with("kube-proxy is slow") && waited >= 80, "{waited}");
        // The deletion of the pod fails, because there is no API server.
        let (stuck, waited) = check(1).await;
        assert!(stuck.err().unwrap().to_string().contains("replace kube-proxy") && waited < 30, "{waited}");
    }

    #[tokio::test(start_paused = true)]
    async fn kube_proxy_may_take_ten_seconds_to_sync_on_clusters_that_recoup_did_not_create() {
        let cluster = cluster("http://127.0.0.1:1", false);
        let service: SocketAddr = ([127, 0, 0, 1], 1).into();
        let began = Instant::now();
        let pods = BTreeSet::from(["workload-x".to_owned()]);
        let deadline = began + Duration::from_secs(100);
        let found = cluster.check_route(&cluster.fingerprint.nodes[0], &[service], &pods, deadline).await;
        assert!(found.unwrap().unwrap().is_skipped && began.elapsed() > Duration::from_secs(20));
    }
}
