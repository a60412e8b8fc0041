//! Checks that a node does the same work as before the fault.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::{Mutex, PoisonError},
};

use recoup_model::{
    cluster::{
        observation::FailureCause,
        ports::ETCD_PEER_PORT,
        topology::{Node, NodeRole},
    },
    humanize,
};

use super::{any_server::AttemptApi, prelude::*};
use crate::kubernetes::{objects::json::is_ready, workload::names::pods_in};

const NOT_READY: &str = "the node is not ready";
const NOT_AN_ENDPOINT: &str = "the Service kubernetes does not use its API server";
const ETCD_NOT_RUNNING: &str = "etcd is not running";

#[derive(Default)]
pub struct Rejoin {
    /// The problems that each node had before the fault. They are not the result of a reboot.
    known_problems: Mutex<BTreeMap<String, BTreeSet<String>>>,
}

#[async_trait]
impl Probe for Rejoin {
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        opening.await_first_success(Self::default()).await
    }

    async fn attempt(
        &self,
        Tester { cluster, api, subject: node, .. }: &Tester<'_>,
    ) -> Result<Observed, Failure> {
        match cluster.power.as_ref().and_then(|power| power.api_server_of(node)) {
            Some(server) => self.check_controller(cluster, api, node, server).await?,
            None => self.check_share(cluster, api, cluster.node(node)?).await?,
        }
        Ok(Observed::Answered)
    }
}

impl Rejoin {
    /// Fails if the node has a problem that it did not have in the first attempt.
    async fn check_share(
        &self,
        cluster: &KubernetesCluster,
        api: &AttemptApi,
        node: &Node,
    ) -> Result<(), Failure> {
        let mut problems = api.retry(|| find_problems(api, node)).await?;
        // A member that runs as a systemd unit has no pod, and the API server may work without it.
        if node.role == NodeRole::ControlPlane
            && cluster.members.is_empty()
            && cluster.placed().is_some()
            && !problems.contains(NOT_READY)
        {
            match cluster.runs_etcd(node).await {
                Some(true) => {}
                Some(false) => drop(problems.insert(ETCD_NOT_RUNNING.to_owned())),
                None => return Err(observer("the node's sender pod did not report whether etcd is running")),
            }
        }
        self.reject_new(&node.name, &problems)
    }

    /// Like [`Rejoin::check_share`], for a control plane host that has no Node object. Its API server listens at
    /// `server`.
    async fn check_controller(
        &self,
        cluster: &KubernetesCluster,
        api: &AttemptApi,
        name: &str,
        server: SocketAddr,
    ) -> Result<(), Failure> {
        let (has_server, has_etcd, is_endpoint) = tokio::join!(
            cluster.listens(server),
            cluster.listens(SocketAddr::new(server.ip(), ETCD_PEER_PORT)),
            api.retry(|| is_api_endpoint(api, server.ip())),
        );
        let has_server: bool = has_server.ok_or_else(|| observer("no sender pod responds"))?;
        // Unlike the other problems, this one is never normal. Otherwise, a wrong address would always pass.
        if !has_server {
            return Err(pending(format!("no API server responds at {server}")));
        }
        let problems = [(has_etcd == Some(false), ETCD_NOT_RUNNING), (!is_endpoint?, NOT_AN_ENDPOINT)];
        let problems = problems.into_iter().filter(|(exists, _)| *exists);
        self.reject_new(name, &problems.map(|(_, problem)| problem.to_owned()).collect())
    }

    fn reject_new(&self, node: &str, problems: &BTreeSet<String>) -> Result<(), Failure> {
        let mut known = self.known_problems.lock().unwrap_or_else(PoisonError::into_inner);
        let known = known.entry(node.to_owned()).or_insert_with(|| problems.clone());
        known.retain(|problem| problems.contains(problem));
        let new_problems: Vec<&String> = problems.difference(known).collect();
        if new_problems.is_empty() {
            return Ok(());
        }
        let lacks_etcd: bool = new_problems.iter().any(|problem| *problem == ETCD_NOT_RUNNING);
        let cause: Option<FailureCause> = lacks_etcd.then_some(FailureCause::EtcdNotRunning);
        Err(Failure { cause, ..pending(humanize::list(new_problems)) })
    }
}

async fn find_problems(
    api: &AttemptApi,
    Node { name, role, address, .. }: &Node,
) -> Result<BTreeSet<String>, Failure> {
    let mut problems = BTreeSet::new();
    if !is_ready(&api.read(&format!("/api/v1/nodes?fieldSelector=metadata.name%3D{name}")).await?["items"][0])
    {
        problems.insert(NOT_READY.to_owned());
    }
    let pods = api.read(&format!("{}?fieldSelector=spec.nodeName%3D{name}", pods_in("kube-system"))).await?;
    let should_run = |pod: &&Value| {
        pod["spec"]["restartPolicy"] == "Always"
            && pod["status"]["phase"] != "Failed"
            && pod["metadata"]["deletionTimestamp"].is_null()
    };
    for pod in items(&pods["items"]).filter(should_run).filter(|pod| !is_ready(pod)) {
        problems.insert(format!("{} is not ready", text(&pod["spec"]["containers"][0]["name"])));
    }
    if *role == NodeRole::ControlPlane && !is_api_endpoint(api, *address).await? {
        problems.insert(NOT_AN_ENDPOINT.to_owned());
    }
    Ok(problems)
}

async fn is_api_endpoint(api: &AttemptApi, address: IpAddr) -> Result<bool, Failure> {
    let endpoints = api.read("/api/v1/namespaces/default/endpoints/kubernetes").await?;
    let mut listed = items(&endpoints["subsets"]).flat_map(|subset| items(&subset["addresses"]));
    Ok(listed.any(|endpoint| text(&endpoint["ip"]).parse() == Ok(address)))
}
