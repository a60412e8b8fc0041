//! The fixture of an experiment: deploys the echo pods, and resets whatever an earlier experiment left
//! behind.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, PoisonError},
    time::Duration,
};

use futures::future::{join_all, try_join_all};
use k8s_openapi::api::{
    apps::v1::{DaemonSet, Deployment},
    core::v1::{ConfigMap, Pod, Service, ServiceSpec},
};
use recoup_model::{
    cluster::{
        observation::{Conn, Failure, PodState},
        topology::{Node, NodeRole, pod_role},
    },
    suite::WorkloadSpec,
};
use tokio::time::{Instant, sleep};

use super::{
    ingress_class::IngressController,
    manifests,
    names::{CONVERGE, INGRESS, NAMESPACE, SCHEDULE, SENDER_POD, WORKLOAD, apps, core},
};
use crate::{
    ClusterError, Fixture,
    error::while_doing,
    kubernetes::{
        client::{api::REQUEST_TIMEOUT, http::Call},
        objects::{
            diagnosis::Diagnosis,
            namespace,
            states::{
                common_taints, containers, deleting, idle, is_on_all_nodes, is_settled, label, name,
                node_state, pod_state,
            },
            waiting::{PERIOD, Waiting, wait_for, wait_for_response},
        },
        observe::writes,
        state::{DeployedWorkload, KubernetesCluster, parse_address},
    },
};

/// The timeout of the entire fixture, which [`crate::Fixtures::fixture`] documents.
const LIMIT: Duration = Duration::from_secs(120);
/// A pod that is terminating for this long is force-deleted, because its kubelet was or is down.
const STUCK: Duration = Duration::from_secs(10);
/// A sender pod that does not respond within this time counts as unreachable.
const REACH_LIMIT: Duration = Duration::from_secs(15);
/// The maximum number of pod deletions with which recoup spreads the echo pods over the workers.
const REBALANCES: u32 = 4;

/// The reason why the objects of the fixture are not ready yet.
#[derive(Debug, thiserror::Error)]
enum NotReady {
    #[error("pods are still being deleted: {}", .0.join(", "))]
    Terminating(Vec<String>),
    #[error("{ready} of {nodes} sender pods are ready")]
    SenderPods { ready: i32, nodes: usize },
    #[error("{ready} of {replicas} echo pods are ready")]
    EchoPods { ready: i32, replicas: u32 },
    #[error("Deployment {deployment} still has {pods} pods")]
    ScalingDown { deployment: &'static str, pods: i32 },
    #[error(transparent)]
    Request(#[from] Failure),
}

impl KubernetesCluster {
    pub async fn place_workload(&self, workload: &WorkloadSpec) -> Result<Fixture, ClusterError> {
        let deadline = Instant::now() + LIMIT;
        let lb = &self.api.lb;
        self.note_objects().await;
        namespace::wait_until_available(lb, NAMESPACE, deadline).await?;
        let mut without_sender_pods =
            self.fingerprint.nodes.is_empty().then(|| "recoup found no Node objects".to_owned());
        let mut diagnosis = Diagnosis::new(lb, &self.members, &self.fingerprint.nodes);
        let placed = loop {
            let filling = self.fill_namespace(workload, without_sender_pods.as_deref(), deadline);
            let may_do_without = self.hosts.is_none() && without_sender_pods.is_none();
            // Many clusters deny `hostNetwork` pods. Only the sender pods need them, so recoup continues without
            // sender pods.
            let why = match diagnosis.during(filling).await {
                Err(cause) if may_do_without && cause.rejected.as_deref() == Some(SENDER_POD) => cause.why,
                Ok(Err(ClusterError::Blocked { what, why }))
                    if may_do_without && what.contains(SENDER_POD) =>
                {
                    why
                }
                Err(cause) => break Err(cause.into()),
                Ok(placed) => break placed,
            };
            lb.delete(apps("daemonsets", SENDER_POD), REQUEST_TIMEOUT).await.ok();
            without_sender_pods = Some(why);
        };
        if placed.is_err() && !self.own {
            // A controller backs off after its pods are rejected, so the next fixture needs a new DaemonSet
            // and new Deployments. The namespace contains the cluster's lock, and remains until the end of
            // the run.
            let rejected = [("daemonsets", SENDER_POD), ("deployments", WORKLOAD), ("deployments", CONVERGE)];
            join_all(rejected.map(|(collection, name)| lb.delete(apps(collection, name), REQUEST_TIMEOUT)))
                .await;
        }
        placed.map_err(|error| self.image.iter().fold(error, |error, image| image.explain(error)))
    }

    /// Creates recoup's namespace and objects, and waits until they are ready. `without_sender_pods` is the
    /// reason why no sender pods can run, if there is one.
    async fn fill_namespace(
        &self,
        workload: &WorkloadSpec,
        without_sender_pods: Option<&str>,
        deadline: Instant,
    ) -> Result<Fixture, ClusterError> {
        let lb = &self.api.lb;
        self.load_workload_image().await?;
        namespace::manifest(NAMESPACE).apply(lb, deadline).await?;
        // No pod is admitted without the default ServiceAccount; a controller creates it shortly after the namespace.
        let account = format!("{}/default", core("serviceaccounts"));
        wait_for_response("the namespace's default ServiceAccount", deadline, || {
            lb.call(Conn::Reused, Call::get(&account), REQUEST_TIMEOUT)
        })
        .await?;
        let Some(image) = &self.image else {
            manifests::probe().apply(lb, deadline).await?;
            self.clear_writes(deadline).await?;
            return Ok(Fixture::default());
        };
        if workload.ingress.is_none() && matches!(self.ingress, Some(IngressController::StandIn(_))) {
            let what = "recoup's stand-in ingress controller to be deleted";
            let path = apps("daemonsets", INGRESS);
            wait_for_response(what, deadline, || lb.delete(&path, REQUEST_TIMEOUT)).await?;
        }
        image.provide(lb, deadline).await?;
        let taints = self.read_taints().await;
        let mut manifests = manifests::all(image, &self.sender_pod, workload, self.has_workers(), &taints);
        manifests.retain(|one| without_sender_pods.is_none() || one.path != apps("daemonsets", SENDER_POD));
        // With a single worker, the PodDisruptionBudget would block the drain forever.
        if self.hosts.is_none() && self.fingerprint.with_role(NodeRole::Worker).nth(1).is_some() {
            manifests::prepare_for_drains(&mut manifests, &self.fingerprint.kubernetes);
        }
        let has_control_plane_nodes = self.fingerprint.with_role(NodeRole::ControlPlane).next().is_some();
        let set_affinity = |object: &mut serde_json::Value| {
            // A managed cluster has no such nodes to avoid, and GKE Autopilot rejects an affinity on their labels.
            if !has_control_plane_nodes {
                manifests::remove_role_affinity(object);
            }
            self.skipped_nodes.keep_off(object);
        };
        manifests.iter_mut().for_each(|manifest| set_affinity(&mut manifest.object));
        let applied: Vec<_> = manifests.iter().map(|manifest| manifest.apply(lb, deadline)).collect();
        try_join_all(applied).await?;
        let probe = manifests::probe().path;
        let probe = wait_for("the read probes' ConfigMap", deadline, || {
            lb.read::<ConfigMap>(&probe, REQUEST_TIMEOUT)
        })
        .await?;
        let mut pod = manifests::schedule_pod(image, self.has_workers(), &taints, probe.metadata.uid);
        set_affinity(&mut pod);
        *self.schedule_pod.write().unwrap_or_else(PoisonError::into_inner) = pod;
        self.remove_used_pods().await.map_err(while_doing("delete the pods of earlier experiments"))?;
        let (spread, cleared) = tokio::join!(self.spread(workload, deadline), self.clear_writes(deadline));
        cleared?;
        let pods = spread?;
        // Otherwise, the probes would use the addresses of the previous experiment's echo pods.
        *self.placed.write().unwrap_or_else(PoisonError::into_inner) = None;
        let unobserved = |finding: String, remedy: &str| Fixture {
            preconditions: vec![(finding, remedy.to_owned())],
            ..Fixture::default()
        };
        if let Some(why) = without_sender_pods {
            let finding = format!("recoup cannot run its hostNetwork sender pods: {why}");
            return Ok(unobserved(finding, "requests to the echo pods are not measured"));
        }
        let placed = Arc::new(self.locate(pods).await?);
        if self.fingerprint.provider.needs_context()
            && let Err(unreachable) = self.reach_sender_pods(&placed).await
        {
            let finding = format!("recoup's sender pods are unreachable from this host: {unreachable}");
            return Ok(unobserved(
                finding,
                "requests to the echo pods are not measured; to measure them, open port 10900 of the nodes to \
                 the API server or to this host",
            ));
        }
        *self.placed.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(&placed));
        let mut fixture = self.check_routes(&placed, workload.routing, deadline).await?;
        if self.sender_pod.client.is_proxied() {
            fixture.preconditions.push((
                "direct connections to the nodes: this host cannot open them".to_owned(),
                "recoup collects the sender pods' results through the API server, and only client pods test in-cluster \
                 API access with more than a TLS handshake"
                    .to_owned(),
            ));
        }
        if let Some(mode) = workload.ingress {
            let (address, who) = self.place_ingress(mode, deadline).await?;
            placed.ingress.get_or_init(|| address);
            fixture.preconditions.push(who);
        }
        Ok(fixture)
    }

    /// The keys of taints that would keep the echo pods off all nodes.
    async fn read_taints(&self) -> Vec<String> {
        // An error is ignored here, because an unschedulable pod reports the reason later.
        let mut nodes: Vec<_> = self.list_nodes().await.unwrap_or_default().iter().map(node_state).collect();
        if self.has_workers() {
            let is_worker =
                |name: &str| self.fingerprint.with_role(NodeRole::Worker).any(|node| node.name == name);
            nodes.retain(|node| is_worker(&node.name));
        }
        common_taints(&nodes)
    }

    /// Waits until every node's sender pod responds.
    async fn reach_sender_pods(&self, placed: &DeployedWorkload) -> Result<(), ClusterError> {
        let deadline = Instant::now() + REACH_LIMIT;
        wait_for("the sender pods", deadline, || {
            self.sender_pod.client.choose_route(&self.api.lb, &self.fingerprint.nodes, "/")
        })
        .await?;
        let Some((_, target)) = placed.pods.values().next() else { return Ok(()) };
        for node in &self.fingerprint.nodes {
            let what = format!("the sender pod on {}", node.name);
            wait_for(what, deadline, || self.sender_pod.identify(node.address, *target, REQUEST_TIMEOUT))
                .await?;
        }
        Ok(())
    }

    async fn load_workload_image(&self) -> Result<(), ClusterError> {
        let mut loaded = self.loaded.lock().await;
        if let Some(hosts) = self.hosts.as_ref().filter(|_| !*loaded) {
            let nodes = self.fingerprint.nodes.iter();
            let loads: Vec<_> = nodes.map(|node| hosts.load_image(&node.name)).collect();
            try_join_all(loads).await?;
            *loaded = true;
        }
        Ok(())
    }

    async fn remove_pod(&self, name: &str, grace: u32) -> Result<(), Failure> {
        self.api.lb.delete_pod(&core("pods"), name, grace, REQUEST_TIMEOUT).await
    }

    /// Removes pods of scheduling probes, and pods that would restart with a longer back-off each time.
    async fn remove_used_pods(&self) -> Result<(), Failure> {
        let pods = self.api.lb.list::<Pod>(core("pods"), REQUEST_TIMEOUT).await?;
        let removals = pods.iter().filter_map(|pod| {
            let app = label(&pod.metadata, "app");
            let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
            let has_restarted =
                app == Some(WORKLOAD) && containers(pod).iter().any(|one| one.restart_count > 0);
            if app == Some(SCHEDULE) || matches!(phase, Some("Failed" | "Succeeded")) {
                Some(self.remove_pod(name(&pod.metadata), 0))
            } else {
                (has_restarted && !deleting(&pod.metadata)).then(|| self.remove_pod(name(&pod.metadata), 1))
            }
        });
        let removals: Vec<_> = removals.collect();
        try_join_all(removals).await.map(drop)
    }

    /// Deletes the data that the write probes wrote.
    async fn clear_writes(&self, deadline: Instant) -> Result<(), ClusterError> {
        wait_for_response("the write probes' objects", deadline, || {
            writes::prepare(&self.api, REQUEST_TIMEOUT)
        })
        .await?;
        wait_for("the write probes' etcd keys to be removed", deadline, || self.remove_keys()).await
    }

    /// Waits until all objects are ready, and tries to spread the echo pods evenly over the workers.
    async fn spread(
        &self,
        workload: &WorkloadSpec,
        deadline: Instant,
    ) -> Result<Vec<PodState>, ClusterError> {
        let mut rebalances = 0;
        loop {
            let pods = self.wait_until_settled(workload.replicas, deadline).await?;
            let Some(pod) = self.find_crowded_pod(&pods).filter(|_| rebalances < REBALANCES) else {
                return Ok(pods);
            };
            rebalances += 1;
            let removed = self.remove_pod(&pod, 1).await;
            removed.map_err(while_doing("spread the echo pods over the workers"))?;
            // The Deployment controller must see the deletion before the next check.
            sleep(PERIOD).await;
        }
    }

    /// A pod on a worker that has at least two more pods than another worker.
    fn find_crowded_pod(&self, pods: &[PodState]) -> Option<String> {
        let on_node = |node: &Node| pods.iter().filter(|pod| pod.node.as_ref() == Some(&node.name)).collect();
        let mut workers: Vec<Vec<&PodState>> =
            self.fingerprint.with_role(pod_role(&self.fingerprint.nodes)).map(on_node).collect();
        workers.sort_by_key(Vec::len);
        let least = workers.first()?;
        let most = workers.last()?;
        (most.len() > least.len() + 1).then(|| most[0].name.clone())
    }

    /// Waits until all pods of the newest template are ready, and all older pods are gone.
    async fn wait_until_settled(
        &self,
        replicas: u32,
        deadline: Instant,
    ) -> Result<Vec<PodState>, ClusterError> {
        let waiting = Waiting::new("the echo pods to be ready", deadline);
        let mut forced = false;
        loop {
            let force = !forced && waiting.poll.elapsed() > STUCK;
            forced |= force;
            match self.check_workload(replicas, force).await {
                Ok(pods) => return Ok(pods),
                Err(missing) => waiting.pause(missing).await?,
            }
        }
    }

    /// Returns the echo pods if all objects are ready. Force-deletes terminating pods whose containers have
    /// stopped or, with `force`, all terminating pods.
    async fn check_workload(&self, replicas: u32, force: bool) -> Result<Vec<PodState>, NotReady> {
        let lb = &self.api.lb;
        // There are no sender pods if the cluster denies `hostNetwork` pods.
        let sender_pods = async {
            match lb.read::<DaemonSet>(apps("daemonsets", SENDER_POD), REQUEST_TIMEOUT).await {
                Err(failure) if failure.status == Some(404) => Ok(None),
                sender_pods => sender_pods.map(Some),
            }
        };
        let (sender_pods, deployment, converge, pods) = tokio::try_join!(
            sender_pods,
            lb.read::<Deployment>(apps("deployments", WORKLOAD), REQUEST_TIMEOUT),
            lb.read::<Deployment>(apps("deployments", CONVERGE), REQUEST_TIMEOUT),
            lb.list::<Pod>(core("pods"), REQUEST_TIMEOUT),
        )?;
        let leaving: Vec<&Pod> = pods.iter().filter(|pod| deleting(&pod.metadata)).collect();
        if !leaving.is_empty() {
            // Older kubelets take another ten seconds to delete the Pod object after its containers have
            // stopped.
            let ended = leaving.iter().filter(|pod| force || idle(pod));
            let removals: Vec<_> = ended.map(|pod| self.remove_pod(name(&pod.metadata), 0)).collect();
            join_all(removals).await;
            let names: Vec<String> = leaving.iter().map(|pod| name(&pod.metadata).to_owned()).collect();
            return Err(NotReady::Terminating(names));
        }
        let nodes = self.fingerprint.nodes.len();
        if let Some(sender_pods) = sender_pods.filter(|sender_pods| !is_on_all_nodes(sender_pods, nodes)) {
            let ready = sender_pods.status.map(|status| status.number_ready).unwrap_or_default();
            return Err(NotReady::SenderPods { ready, nodes });
        }
        if !is_settled(&deployment, 0, replicas) {
            let ready = deployment.status.and_then(|status| status.ready_replicas).unwrap_or_default();
            return Err(NotReady::EchoPods { ready, replicas });
        }
        if !is_settled(&converge, 0, 0) {
            let left = converge.status.and_then(|status| status.replicas).unwrap_or_default();
            return Err(NotReady::ScalingDown { deployment: CONVERGE, pods: left });
        }
        let pods = pods.iter().filter(|pod| label(&pod.metadata, "app") == Some(WORKLOAD));
        Ok(pods.map(pod_state).collect())
    }

    /// Reads the addresses of the echo pods and their Service, which are used for the entire experiment.
    async fn locate(&self, pods: Vec<PodState>) -> Result<DeployedWorkload, ClusterError> {
        let service = self.read_service(WORKLOAD).await?;
        let mut ports = service.ports.iter().flatten();
        let node_port = ports.find_map(|port| u16::try_from(port.node_port?).ok());
        let service = parse_address(service.cluster_ip.as_deref())?;
        self.note_pods(&pods);
        let mut by_node = BTreeMap::new();
        for pod in pods {
            let address = parse_address(pod.ip.as_deref())?;
            if let Some(node) = pod.node {
                by_node.insert(node, (pod.name, address));
            }
        }
        Ok(DeployedWorkload { pods: by_node, service, node_port, ingress: OnceLock::new() })
    }

    /// Reads one of recoup's Services.
    pub async fn read_service(&self, name: &str) -> Result<ServiceSpec, ClusterError> {
        let read = self.api.lb.read::<Service>(format!("{}/{name}", core("services")), REQUEST_TIMEOUT).await;
        let service = read.map_err(while_doing(format!("read the Service {name}")))?;
        Ok(service.spec.unwrap_or_default())
    }
}
