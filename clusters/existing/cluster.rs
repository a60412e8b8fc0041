//! Observations of a cluster that need only a kubeconfig.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use hyper::{Version, body::Bytes};
use k8s_openapi::{
    api::core::v1::{Node, Pod},
    serde_json::json,
};
use recoup_model::cluster::{
    observation::{Conn, Endpoint, Failure, FailureClass, Freshness, NodeState, Observation, Observed},
    topology::{self, Fingerprint},
};
use tokio::time::{Instant, timeout};

use super::{watch::KeptWatch, workload::OwnWorkload};
use crate::{
    Attempt, Observer,
    kubernetes::{
        client::{
            api::Api,
            failure::{from_status, from_transport, observer, timed_out},
            http::{APPLY, Call, METADATA_LIST, METADATA_ONLY, parse},
        },
        objects::states::{node_state, running_containers},
        observe::{leases::read_lease, writes::Versioned},
        workload::{left_out::LeftOut, manifests::pods_in},
    },
};

/// A ConfigMap that Kubernetes puts into every namespace (since 1.20): reading it needs no preparation.
const READ: &str = "kube-root-ca.crt";
/// The label of the ConfigMaps that write probes write, with the stream's name. Two observers of one namespace may share
/// them.
const STREAM: &str = "recoup.dev/observed-stream";
/// Selects the pods of etcd, API servers, controller-managers and schedulers, as kubeadm labels them.
const CONTROL_PLANE: &str = "tier%3Dcontrol-plane";
/// ConfigMaps of a stream. Attempts overlap where a write takes longer than the time between two; writes of one object
/// would then wait for each other, and the API would seem slower than it is.
const SLOTS: u64 = 4;

/// A cluster that is reached by its kubeconfig.
pub struct ExistingCluster {
    pub(super) fingerprint: Fingerprint,
    /// The nodes that experiments leave out; an observation has them all.
    pub(super) left_out: LeftOut,
    pub(super) namespace: String,
    /// The server of the kubeconfig, and API servers by their own addresses.
    pub(super) api: Api,
    /// Addresses outside of the Kubernetes API, by name, each with a client that opens a connection for every request.
    pub(super) urls: BTreeMap<String, (reqwest::Client, reqwest::Url)>,
    /// One watch per server, opened on first use.
    pub(super) watches: Mutex<BTreeMap<Endpoint, Arc<KeptWatch>>>,
    /// None unless a workload was requested.
    pub(super) workload: Option<OwnWorkload>,
}

impl ExistingCluster {
    /// The nodes on which recoup's pods can run.
    pub(super) fn usable_nodes(&self) -> Vec<topology::Node> {
        self.fingerprint.nodes.iter().filter(|node| !self.left_out.has(&node.name)).cloned().collect()
    }

    /// A read that every user of the namespace may make.
    pub(super) fn probe(&self, from: Freshness) -> Call {
        let query = if from == Freshness::Cache { "?resourceVersion=0" } else { "" };
        Call::get(format!("{}/{READ}{query}", self.config_maps()))
    }

    /// Writes the attempt's number and returns the response body. The write is acknowledged whatever the body contains.
    async fn write(
        &self,
        via: &Endpoint,
        conn: Conn,
        stream: &str,
        attempt: Attempt,
    ) -> Result<Bytes, Failure> {
        let name = format!("recoup-observe-{stream}-{}", attempt.number % SLOTS);
        let path = format!("{}/{name}?force=true&fieldManager=recoup", self.config_maps());
        let object = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": name, "labels": {STREAM: stream}},
            "data": {"attempt": attempt.number.to_string()},
        });
        let call = Call::patch(path, APPLY, object.to_string()).accept(METADATA_ONLY);
        self.api.at(via)?.call(conn, call, attempt.timeout).await
    }

    /// Writes, and waits until a long-lived watch delivers the change.
    async fn watched_write(&self, via: &Endpoint, stream: &str, attempt: Attempt) -> Result<(), Failure> {
        let server = self.api.at(via)?;
        let selected = || format!("{}?labelSelector={STREAM}%3D{stream}", self.config_maps());
        let watch = {
            let mut watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
            let start = || Arc::new(KeptWatch::start(&*server.requests, &selected()));
            Arc::clone(watches.entry(via.clone()).or_insert_with(start))
        };
        let began = Instant::now();
        let answer = self.write(via, Conn::Reused, stream, attempt).await?;
        let revision = parse::<Versioned>(&answer)?.revision()?;
        watch.shows(revision, attempt.timeout.saturating_sub(began.elapsed())).await
    }

    fn config_maps(&self) -> String {
        format!("/api/v1/namespaces/{}/configmaps", self.namespace)
    }

    async fn url(&self, name: &str, limit: Duration) -> Result<Observed, Failure> {
        let (client, url) =
            self.urls.get(name).ok_or_else(|| observer(format!("there is no URL with the name {name}")))?;
        // The URL may contain a secret.
        let failed = |error: reqwest::Error| from_transport(error.without_url());
        let answer = client.get(url.clone()).timeout(limit).send().await.map_err(failed)?;
        let status = answer.status();
        let target = answer.headers().get(reqwest::header::LOCATION).and_then(|to| to.to_str().ok());
        let target = target.and_then(|to| reqwest::Url::parse(to).ok());
        // A load balancer redirects to HTTPS even while the application is down.
        let is_upgrade = |to: reqwest::Url| to.scheme() == "https" && to.host_str() == url.host_str();
        if status.is_redirection() && url.scheme() == "http" && target.is_some_and(is_upgrade) {
            let why = "it only redirects to HTTPS: give the URL with https://";
            return Err(Failure::new(FailureClass::Rejected, why));
        }
        let body = answer.bytes().await.map_err(failed)?;
        // Many applications redirect to a login page.
        let is_answered = status.is_success() || status.is_redirection();
        if is_answered { Ok(Observed::Answered) } else { Err(from_status(status.as_u16(), &body)) }
    }

    /// Whether persistent connections use HTTP/2.
    pub(super) async fn speaks_http2(&self, limit: Duration) -> Result<bool, Failure> {
        let asked = self.api.lb.requests.send(Conn::Reused, self.probe(Freshness::Cache));
        let answer = timeout(limit, asked).await.map_err(|_| timed_out(limit))??;
        Ok(answer.version() == Version::HTTP_2)
    }

    /// Removes the write probes' objects and the workload. Returns a message for each leftover.
    pub async fn clean_up(&self) -> Vec<String> {
        let call = Call::delete(format!("{}?labelSelector={STREAM}", self.config_maps()));
        let mut left = Vec::new();
        let deleted = self.api.lb.call(Conn::Reused, call.accept(METADATA_LIST), Duration::from_secs(10));
        if let Err(failure) = deleted.await {
            left.push(format!("the ConfigMaps with the label {STREAM} are still there: {failure}"));
        }
        if let Some(workload) = &self.workload {
            left.extend(workload.cluster.delete_own_objects().await);
        }
        left
    }
}

#[async_trait]
impl Observer for ExistingCluster {
    fn fingerprint(&self) -> &Fingerprint {
        &self.fingerprint
    }

    async fn observe(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure> {
        let limit = attempt.timeout;
        let acknowledged = |()| Observed::Acknowledged { number: attempt.number, revision: None };
        // Servers are numbered, because a label value has at most 63 characters and a node name may need them all.
        let stream = |via: &Endpoint| {
            let number = self.api.all().position(|server| server.endpoint == *via).unwrap_or_default();
            observation.stream().replace(&format!("/{via}/"), &format!("-{number}-")).replace('/', "-")
        };
        match observation {
            Observation::ApiRead { via, conn, from } => {
                let server = self.api.at(via)?;
                server.call(*conn, self.probe(*from), limit).await?;
                let certificate = server.requests.newest_certificate().filter(|_| *conn == Conn::New);
                Ok(certificate.map_or(Observed::Answered, |certificate| Observed::Identified { certificate }))
            }
            Observation::ApiWrite { via, conn } => {
                self.write(via, *conn, &stream(via), attempt).await.map(drop).map(acknowledged)
            }
            Observation::ApiWatch { via } => {
                self.watched_write(via, &stream(via), attempt).await.map(acknowledged)
            }
            Observation::Lease { name } => {
                read_lease(&self.api.lb, &self.fingerprint.nodes, name, limit).await
            }
            Observation::Nodes => {
                let nodes = self.api.lb.list::<Node>("/api/v1/nodes?resourceVersion=0", limit).await?;
                let nodes: Vec<NodeState> = nodes.iter().map(node_state).collect();
                if let Some(workload) = &self.workload {
                    workload.follow(&nodes);
                }
                Ok(Observed::Nodes(nodes))
            }
            Observation::ControlPlane => {
                let path =
                    format!("{}?labelSelector={CONTROL_PLANE}&resourceVersion=0", pods_in("kube-system"));
                let pods = self.api.lb.list::<Pod>(path, limit).await?;
                Ok(Observed::Containers(pods.iter().flat_map(running_containers).collect()))
            }
            Observation::Url { name } => self.url(name, limit).await,
            other => match &self.workload {
                Some(workload) => workload.observe(other, attempt).await,
                None => Err(observer(format!("{} needs more than a kubeconfig", other.stream()))),
            },
        }
    }
}
