//! Finds out by trial what a kubeconfig's user can observe.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::future::join_all;
use hyper::Uri;
use jiff::Timestamp;
use k8s_openapi::{
    api::{
        coordination::v1::Lease,
        core::v1::{Endpoints, Namespace, Node as ApiNode},
    },
    apimachinery::pkg::version::Info,
};
use recoup_model::{
    cluster::{
        configuration::Certificate,
        observation::{Conn, Endpoint, FailureClass, Freshness, LEASES, Observation, Observed as Answer},
        topology::{Fingerprint, Node, NodeRole, ProviderKind},
    },
    probes::{Rate, Stream},
    time::Span,
};

use super::{
    client::ApiClient,
    cluster::ExistingCluster,
    kubeconfig::{KubeconfigOptions, Target},
};
use crate::{
    Attempt, ClusterError, Observer,
    kubernetes::{
        client::{
            api::{Api, Server},
            http::{AGENT, authority, host_and_port},
        },
        objects::{
            states::{ZONE, internal_addresses, label, name, role},
            waiting::PERIOD,
        },
        settings::certificates::{REACHABLE, describe, read_port, read_ports},
        workload::left_out::LeftOut,
    },
};

/// Time limit of the first request of each kind.
const FIRST: Duration = Duration::from_secs(10);
/// With a round-robin balancer, this many connections reach each of up to nine API servers.
const FIRST_CONNECTIONS: usize = 9;
/// The shortest time between two state queries, and between two writes through one of several API servers: recoup
/// should use less than a tenth of a CPU core.
const SLOW_PERIOD: Duration = Duration::from_secs(1);

/// What is to be observed.
#[derive(Clone, Debug)]
pub struct ObservationOptions {
    /// The kubeconfig.
    pub kubeconfig: KubeconfigOptions,
    /// The namespace in which objects are read and written; by default the context's.
    pub namespace: Option<String>,
    /// Write nothing.
    pub read_only: bool,
    /// Addresses outside of the Kubernetes API, as of an application's ingress.
    pub urls: Vec<String>,
    /// The image of recoup's workload, which the nodes must be able to pull; without it there is no workload.
    pub workload_image: Option<String>,
    /// How often each probe stream sends a request, and its time limit.
    pub rate: Rate,
}

/// A cluster with what can be observed of it.
pub struct Observed {
    /// The cluster.
    pub cluster: ExistingCluster,
    /// The probe streams that will run.
    pub streams: Vec<Stream>,
    /// What cannot be observed, each with the reason.
    pub not_testable: Vec<String>,
    /// Caveats about the results.
    pub notes: Vec<String>,
}

/// The certificates that a kubeconfig leads to: its user's own, that of the server, and those that the nodes serve, if
/// they can be reached from here.
///
/// # Errors
/// If the kubeconfig cannot be used, or the server does not answer.
pub async fn read_certificates(options: &KubeconfigOptions) -> Result<Vec<Certificate>, ClusterError> {
    let (target, now) = (options.read().await?, Timestamp::now());
    let own = target.client_certificate_expires();
    let own = own.map(|expires| describe("this machine", target.place.clone(), expires, now));
    let (host, port) = host_and_port(&target.config.cluster_url);
    let served = match target.proxy {
        None => read_port(host, host, port, now).await,
        Some(_) => None,
    };
    let is_expired = own.iter().chain(&served).any(|one| one.days_left < 0);
    let nodes = match connect(options, None).await {
        Ok(found) => found.cluster.fingerprint.nodes,
        // The expired certificate is the cause, and it is what the user is looking for.
        Err(_) if is_expired => Vec::new(),
        Err(error) => return Err(error),
    };
    Ok(own.into_iter().chain(served).chain(read_ports(&nodes, now).await).collect())
}

/// Connects to the server and to each reachable API server behind it.
pub(super) async fn connect(
    options: &KubeconfigOptions,
    namespace: Option<String>,
) -> Result<Observed, ClusterError> {
    let target = options.read().await?;
    let client = Arc::new(ApiClient::for_target(&target).await?);
    let lb = Server { endpoint: Endpoint::Lb, requests: client.clone(), period: PERIOD };
    let namespace = namespace.unwrap_or_else(|| target.config.default_namespace.clone());
    let mut cluster = ExistingCluster {
        fingerprint: fingerprint(&target.context),
        left_out: LeftOut::default(),
        namespace,
        api: Api { lb, servers: Vec::new() },
        urls: BTreeMap::new(),
        watches: Mutex::default(),
        workload: None,
    };
    match cluster.api.lb.read::<Info>("/version", FIRST).await {
        Ok(version) => cluster.fingerprint.kubernetes = version.git_version,
        // Some managed clusters hide the version from ordinary users; the server has still answered.
        Err(failure) if failure.class == FailureClass::Rejected => {}
        Err(failure) => return Err(target.unreachable(&failure)),
    }
    let mut found =
        Observed { cluster, streams: Vec::new(), not_testable: Vec::new(), notes: notes(&target) };
    found.describe().await;
    found.add_servers(&target, &client).await;
    Ok(found)
}

fn fingerprint(context: &str) -> Fingerprint {
    let unknown = || "unknown".to_owned();
    Fingerprint {
        provider: ProviderKind::Existing,
        cluster: context.to_owned(),
        instance: String::new(),
        profile: String::new(),
        kubernetes: unknown(),
        etcd: unknown(),
        runtime: unknown(),
        kind: unknown(),
        load_balancer: unknown(),
        image: unknown(),
        kernel: unknown(),
        cpus: 0,
        nodes: Vec::new(),
    }
}

/// A client that opens a connection for every request and sends each once.
fn web() -> Result<reqwest::Client, ClusterError> {
    let client = reqwest::Client::builder()
        .user_agent(AGENT)
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .pool_max_idle_per_host(0)
        .build();
    client.map_err(|error| ClusterError::Kubernetes {
        doing: "make a client for URLs".into(),
        source: Box::new(error),
    })
}

fn notes(target: &Target) -> Vec<String> {
    let mut notes = Vec::new();
    if target.config.accept_invalid_certs {
        notes.push(
            "the kubeconfig sets insecure-skip-tls-verify: the server's identity was not verified".into(),
        );
    }
    if let Some(proxy) = &target.proxy {
        let proxy = proxy.uri().host().unwrap_or_default();
        notes.push(format!(
            "requests went through the proxy {proxy}: its outages and delays are in the figures"
        ));
    }
    notes
}

impl Observed {
    /// Fills in the cluster details that the user is allowed to read.
    async fn describe(&mut self) {
        if let Ok(system) =
            self.cluster.api.lb.read::<Namespace>("/api/v1/namespaces/kube-system", FIRST).await
        {
            self.cluster.fingerprint.instance = system.metadata.uid.unwrap_or_default();
        }
        match self.cluster.api.lb.list::<ApiNode>("/api/v1/nodes?resourceVersion=0", FIRST).await {
            Ok(nodes) => {
                self.cluster.left_out = LeftOut::find(&nodes, |one| node(one).is_some(), Timestamp::now());
                let fingerprint = &mut self.cluster.fingerprint;
                let first = nodes.iter().find(|node| !self.cluster.left_out.has(name(&node.metadata)));
                let info = first.and_then(|node| node.status.as_ref()?.node_info.as_ref());
                if let Some(info) = info {
                    fingerprint.runtime.clone_from(&info.container_runtime_version);
                    fingerprint.kernel.clone_from(&info.kernel_version);
                }
                fingerprint.nodes = nodes.iter().filter_map(node).collect();
                fingerprint
                    .nodes
                    .sort_by_key(|node| (node.role != NodeRole::ControlPlane, node.name.clone()));
                if fingerprint.with_role(NodeRole::ControlPlane).next().is_none() {
                    self.not_testable.push("control-plane nodes: the API lists none".into());
                }
            }
            Err(failure) => self.not_testable.push(format!("nodes: {}", failure.message)),
        }
    }

    /// Adds the API servers behind the kubeconfig's address, if they can be reached from here.
    async fn add_servers(&mut self, target: &Target, client: &ApiClient) {
        let path = "/api/v1/namespaces/default/endpoints/kubernetes";
        let known = match self.cluster.api.lb.read::<Endpoints>(path, FIRST).await {
            Ok(known) => known,
            Err(failure) => {
                self.not_testable.push(format!("requests to each API server: {}", failure.message));
                return;
            }
        };
        let subsets = known.subsets.unwrap_or_default();
        let addresses = subsets.iter().flat_map(|subset| {
            let port = subset.ports.iter().flatten().next().map_or(443, |port| port.port);
            subset.addresses.iter().flatten().map(move |address| (address.ip.clone(), port))
        });
        let given = &target.config.cluster_url;
        let others: Vec<(String, i32)> = addresses.filter(|(ip, port)| !leads_to(given, ip, *port)).collect();
        // Concurrently: each unreachable server takes the whole time limit.
        let tried = others.iter().map(|(ip, port)| self.find_server(target, client, ip, *port));
        let tried = join_all(tried).await;
        let mut unreachable = Vec::new();
        for (found, (ip, port)) in tried.into_iter().zip(&others) {
            match found {
                Ok(server) => self.cluster.api.servers.push(server),
                Err(why) => unreachable.push(format!("{ip}:{port}: {why}")),
            }
        }
        let servers = &mut self.cluster.api.servers;
        servers.sort_by(|a, b| a.endpoint.cmp(&b.endpoint));
        servers.dedup_by(|a, b| a.endpoint == b.endpoint);
        if !unreachable.is_empty() {
            self.not_testable.push(format!("requests to each API server: {}", unreachable.join("; ")));
        }
    }

    /// One API server, if it answers.
    async fn find_server(
        &self,
        target: &Target,
        client: &ApiClient,
        ip: &str,
        port: i32,
    ) -> Result<Server, String> {
        let url = format!("https://{}", authority(ip, port)).parse::<Uri>();
        let url = url.map_err(|error| error.to_string())?;
        let client = client.with_address(target, url).map_err(|error| error.to_string())?;
        let (endpoint, requests) = (Endpoint::Node(self.name_of(ip)), Arc::new(client));
        let server = Server { endpoint, requests, period: PERIOD };
        let answer = server.call(Conn::New, self.cluster.probe(Freshness::Linearizable), REACHABLE).await;
        answer.map(|_| server).map_err(|failure| failure.message)
    }

    /// The node with that address, else the address.
    fn name_of(&self, ip: &str) -> String {
        let nodes = &self.cluster.fingerprint.nodes;
        let node = nodes.iter().find(|node| node.address.to_string() == ip);
        node.map_or_else(|| ip.to_owned(), |node| node.name.clone())
    }

    pub(super) async fn add_urls(&mut self, options: &ObservationOptions) -> Result<(), ClusterError> {
        for text in &options.urls {
            let url: reqwest::Url = text.parse().map_err(|error| ClusterError::Missing {
                missing: format!("--url {text:?} is not a URL ({error})"),
                remedy: "write it as in https://shop.example.com/healthz".into(),
            })?;
            let mut name = url.host_str().unwrap_or_default().to_owned();
            if let Some(port) = url.port() {
                name = format!("{name}:{port}");
            }
            if self.cluster.urls.contains_key(&name) {
                name = format!("{name}-{}", self.cluster.urls.len() + 1);
            }
            // The client is not built earlier, because that fails on machines without CA certificates.
            self.cluster.urls.insert(name, (web()?, url));
        }
        Ok(())
    }

    pub(super) async fn choose_streams(&mut self, options: &ObservationOptions) {
        let rate = options.rate;
        let mut wanted: Vec<Observation> = Vec::new();
        for Server { endpoint: via, .. } in self.cluster.api.all() {
            for conn in [Conn::New, Conn::Reused] {
                wanted.push(Observation::ApiRead { via: via.clone(), conn, from: Freshness::Linearizable });
                if !options.read_only {
                    wanted.push(Observation::ApiWrite { via: via.clone(), conn });
                }
            }
            if !options.read_only {
                wanted.push(Observation::ApiWatch { via: via.clone() });
            }
        }
        if options.read_only {
            self.not_testable.push("writes: left out by --read-only".into());
        }
        wanted.extend(self.cluster.urls.keys().map(|name| Observation::Url { name: name.clone() }));
        wanted.extend(self.leases().await.into_iter().map(|name| Observation::Lease { name }));
        let nodes = self.cluster.fingerprint.nodes.len();
        if nodes > 0 {
            wanted.push(Observation::Nodes);
        }
        wanted.push(Observation::ControlPlane);
        // First collect the certificates of all API servers behind the address, so that only later ones count as new.
        let read = Observation::ApiRead { via: Endpoint::Lb, conn: Conn::New, from: Freshness::Linearizable };
        let first = Attempt { number: 0, timeout: FIRST };
        let certificates = (0..FIRST_CONNECTIONS).map(|_| self.cluster.observe(&read, first));
        let answers = wanted.iter().map(|observation| self.cluster.observe(observation, first));
        let (_, answers) = tokio::join!(join_all(certificates), join_all(answers));
        for (observation, answer) in wanted.into_iter().zip(answers) {
            let stream = observation.stream();
            match answer {
                // A rejection is permanent. Other failures may be transient, and observing them is the point.
                Err(failure) if failure.class == FailureClass::Rejected => {
                    self.not_testable.push(format!("{stream}: {}", failure.message));
                    continue;
                }
                Ok(Answer::Containers(found)) if found.is_empty() => {
                    self.not_testable.push(format!("{stream}: the API shows no pods of the control plane"));
                    continue;
                }
                _ => {}
            }
            let period = match &observation {
                // A list of 50 nodes has some 500 kB.
                Observation::Nodes => SLOW_PERIOD * u32::try_from(nodes.div_ceil(50)).unwrap_or(u32::MAX),
                Observation::Lease { .. }
                | Observation::ControlPlane
                | Observation::ApiWrite { via: Endpoint::Node(_), .. }
                | Observation::ApiWatch { via: Endpoint::Node(_) } => SLOW_PERIOD,
                _ => Duration::ZERO,
            };
            let rate = Rate { period: rate.period.max(Span(period)), ..rate };
            self.streams.push(Stream::new(observation, rate));
        }
        match self.cluster.speaks_http2(FIRST).await {
            Ok(true) => {}
            Ok(false) => self.notes.push(
                "the server does not offer HTTP/2: kept connections use HTTP/1.1, one request at a time each"
                    .into(),
            ),
            Err(_) => self.notes.push("it is unknown which version of HTTP kept connections use".into()),
        }
    }

    /// The leader election Leases of the components, and the identity Leases of the API servers.
    async fn leases(&mut self) -> Vec<String> {
        let path = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases?resourceVersion=0";
        match self.cluster.api.lb.list::<Lease>(path, FIRST).await {
            Ok(leases) => {
                let names = leases.into_iter().filter_map(|lease| lease.metadata.name);
                let is_known = |name: &String| LEASES.contains(&&**name) || name.starts_with("apiserver-");
                let names: Vec<String> = names.filter(is_known).collect();
                for missing in LEASES.iter().filter(|lease| !names.iter().any(|name| name == *lease)) {
                    self.not_testable.push(format!("lease/{missing}: kube-system has no Lease of that name"));
                }
                names
            }
            Err(failure) => {
                self.not_testable.push(format!("leases of the control plane: {}", failure.message));
                Vec::new()
            }
        }
    }
}

fn leads_to(url: &Uri, ip: &str, port: i32) -> bool {
    let (host, own_port) = host_and_port(url);
    host == ip && i32::from(own_port) == port
}

fn node(node: &ApiNode) -> Option<Node> {
    let address = *internal_addresses(node).first()?;
    let zone = label(&node.metadata, ZONE).map(str::to_owned);
    Some(Node { name: node.metadata.name.clone()?, role: role(node), zone, address })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_api_server_of_the_kubeconfig_is_not_observed_twice() {
        let leads = |url: &'static str, ip: &str, port| leads_to(&Uri::from_static(url), ip, port);
        assert!(leads("https://1.2.3.4", "1.2.3.4", 443) && leads("https://[fd00::1]:6443", "fd00::1", 6443));
        assert!(!leads("https://1.2.3.4", "1.2.3.4", 6443) && !leads("https://1.2.3.4", "1.2.3.5", 443));
    }
}
