//! Prepares `recoup observe`: connects to the cluster, deploys the echo pods if requested, and chooses the
//! streams.

use std::{path::Path, sync::Arc, time::Duration};

use futures::future::join_all;
use hyper::Version;
use k8s_openapi::api::coordination::v1::Lease;
use recoup_model::{
    cluster::observation::{
        Conn, Endpoint, Failure, FailureClass, Freshness, LEASES, Observation, Observed as Response, Route,
    },
    cluster::{discovery::Discovery, function::ClusterFunction},
    history::{Resource, WatchTarget},
    probes::{ProbeSpecs, Rate, RateSpec, Stream, offering_stream},
    remedy::Remedy,
    streams::{self, Streams},
    suite::WorkloadSpec,
    time::Span,
};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{
    access::{ConnectedCluster, FIRST_REQUEST_LIMIT, connect},
    kubeconfig::KubeconfigOptions,
    lock,
    pod_source::PodSource,
    provider::ExistingProvider,
};
use crate::{
    Attempt, Cluster, ClusterError, ClusterLock, Fixture, Fixtures, Holder, Observer,
    kubernetes::{
        HttpStream, check_local_inputs,
        client::{api::Server, failure::timed_out},
        observe::declared::check_consent,
        observe::{reads::read_call, substitutes::Substitutes, writes::remove_guest_objects},
        state::KubernetesCluster,
    },
    ownership::Role,
};

/// With a round-robin balancer, this many connections reach each of up to nine API servers.
const FIRST_CONNECTIONS: usize = 9;
/// The shortest time between two state queries, and between two writes through one of several API servers: recoup
/// should use less than a tenth of a CPU core.
const SLOW_PERIOD: Duration = Duration::from_secs(1);

/// The options of `recoup observe`.
#[derive(Clone, Debug)]
pub struct ObservationOptions {
    /// The kubeconfig.
    pub kubeconfig: KubeconfigOptions,
    /// The namespace in which objects are read and written; by default the context's.
    pub namespace: Option<String>,
    /// Whether to watch objects and apply the rules to them.
    pub checks_state: bool,
    /// Whether to skip all streams that write to the cluster.
    pub read_only: bool,
    /// URLs outside the Kubernetes API to probe, such as an application's ingress.
    pub urls: Vec<String>,
    /// Whether to send requests to the Services and load balancers of the cluster.
    pub probes_workloads: bool,
    /// The streams that the user declared.
    pub declared: Streams,
    /// Where the binary of the echo pods comes from. Without it, no pods are deployed.
    pub pods: Option<PodSource>,
    /// How often each probe stream sends a request, and its time limit.
    pub rate: Rate,
}

/// A connected cluster, with the streams and watches that are possible on it.
pub struct Observed {
    /// The probe streams that will run.
    pub streams: Vec<Stream>,
    /// The objects that the user may watch.
    pub watched: Vec<WatchTarget>,
    /// What cannot be observed, each with the reason.
    pub not_testable: Vec<String>,
    /// Caveats about the results.
    pub notes: Vec<String>,
    cluster: Arc<KubernetesCluster>,
    is_read_only: bool,
    /// Held while echo pods are deployed, so that no other process runs experiments on the cluster.
    lock: Option<Arc<dyn ClusterLock>>,
}

/// Connects, and runs each probe once. If interrupted, returns fewer streams.
///
/// # Errors
/// Fails if the kubeconfig is unusable, the server does not respond, the echo pods cannot be deployed, or a
/// declared stream does not work.
pub async fn observe(
    options: &ObservationOptions,
    interrupted: &CancellationToken,
) -> Result<Observed, ClusterError> {
    check_declared(options)?;
    let reached = connect(&options.kubeconfig, options.namespace.clone()).await?;
    let all = reached.fingerprint.nodes.clone();
    let namespace = reached.namespace.clone();
    let mut not_testable = reached.not_testable();
    let notes = reached.notes.clone();
    let (mut cluster, lock, fixture) = match &options.pods {
        Some(source) => place_workload(reached, source, interrupted).await?,
        None => {
            not_testable.push("pod startup time: it needs --deliver-binary or --workload-image".into());
            if options.urls.is_empty() && options.declared.is_empty() {
                not_testable.push(
                    "requests to an application: they need --url, --deliver-binary or --workload-image"
                        .into(),
                );
            }
            (KubernetesCluster::by_api(reached.api, reached.fingerprint, reached.skipped_nodes)?, None, None)
        }
    };
    let mut streams = Vec::new();
    let mut unrouted = Vec::new();
    if let Some(fixture) = fixture {
        unrouted = fixture.unrouted;
        streams = workload_streams(&cluster, &unrouted, options.rate);
        not_testable.extend(
            fixture.preconditions.into_iter().map(|(finding, remedy)| format!("{finding}; {remedy}")),
        );
        not_testable.extend(cluster.skipped_nodes.describe());
        let first = cluster.fingerprint.nodes.iter().map(|node| node.name.clone()).collect();
        cluster.observer.substitutes = Some(Substitutes::new(first, unrouted.clone()));
    }
    let declared = streams::streams(&options.declared, &cluster.fingerprint.nodes, &unrouted);
    // Observe all nodes, including those without echo pods.
    cluster.fingerprint.nodes = all;
    cluster.observer.guest_of = Some(namespace);
    let cluster = Arc::new(cluster);
    let is_read_only = options.read_only;
    let mut found =
        Observed { streams, watched: Vec::new(), not_testable, notes, cluster, is_read_only, lock };
    if let Err(error) = found.add_streams(options, declared, interrupted).await {
        found.clean_up().await.iter().for_each(|left| tracing::warn!("{left}"));
        return Err(error);
    }
    Ok(found)
}

/// Rejects declared streams that conflict with other options, or whose local inputs are missing.
fn check_declared(options: &ObservationOptions) -> Result<(), ClusterError> {
    for (name, stream) in &options.declared {
        let why = if stream.is_from_workers() && options.pods.is_none() {
            "its requests are sent from the worker nodes, which needs recoup's pods there: add --workload-image or \
             --deliver-binary"
        } else if stream.reconcile.is_some() && options.read_only {
            "it modifies an object: remove --read-only"
        } else if stream.exec.is_some() && options.read_only {
            "its command may modify the cluster: remove --read-only"
        } else {
            continue;
        };
        return Err(ClusterError::Stream { name: name.clone(), why: why.to_owned() });
    }
    check_consent(&options.declared)?;
    check_local_inputs(&options.declared)
}

/// Deploys the echo pods. Returns no fixture if interrupted.
async fn place_workload(
    reached: ConnectedCluster,
    source: &PodSource,
    interrupted: &CancellationToken,
) -> Result<(KubernetesCluster, Option<Arc<dyn ClusterLock>>, Option<Fixture>), ClusterError> {
    reached.find_image(source).await?;
    let holder = Holder::this_process(Role::Run, Path::new("."));
    let fingerprint = &reached.fingerprint;
    let lb = reached.api.lb.clone();
    let lb = Server { requests: lb.requests.with_own_connections(), ..lb };
    let lock = lock::take(lb, &fingerprint.cluster, &fingerprint.nodes, &holder).await?;
    let placing = async {
        let provider = ExistingProvider::new(KubeconfigOptions::default(), Some(source.clone()), false);
        let cluster = provider.open(reached, None, &|message| tracing::debug!("{message}")).await?;
        let fixture =
            interrupted.run_until_cancelled(cluster.fixture(&WorkloadSpec::default())).await.transpose()?;
        Ok((cluster, Some(Arc::clone(&lock)), fixture))
    };
    let placed = placing.await;
    if placed.is_err() {
        lock.clean_up().await;
    }
    placed
}

/// Returns the streams that use the echo pods and that the cluster supports.
fn workload_streams(cluster: &KubernetesCluster, unrouted: &[String], rate: Rate) -> Vec<Stream> {
    let on = RateSpec { enabled: Some(true), ..RateSpec::default() };
    let probes = ProbeSpecs { convergence: on, scheduling: on, ..ProbeSpecs::default() };
    let nodes = cluster.fingerprint.nodes.iter().filter(|node| !unrouted.contains(&node.name));
    let requests = nodes.map(|node| Observation::Workload { from: node.name.clone(), to: Route::Service });
    let streams = requests.map(|request| Stream::new(request, rate));
    let converge = probes.convergence().map(|rate| Stream::new(Observation::Converge, rate));
    let schedule = probes.scheduling().map(|rate| Stream::new(Observation::Schedule, rate));
    streams.chain(converge).chain(schedule).filter(|stream| cluster.observes(&stream.observation)).collect()
}

impl Observed {
    /// The cluster, for the probes.
    pub fn observer(&self) -> Arc<dyn Observer> {
        Arc::clone(&self.cluster) as Arc<dyn Observer>
    }

    /// Restores the fields that streams changed, and deletes the streams' objects and the echo pods.
    /// Returns a message for each leftover.
    pub async fn clean_up(&self) -> Vec<String> {
        let cluster = &self.cluster;
        let mut left = cluster.observer.declared.restore().await;
        if let Some(namespace) = cluster.observer.guest_of.as_ref().filter(|_| !self.is_read_only) {
            left.extend(
                remove_guest_objects(&cluster.api.lb, namespace).await.err().map(|error| error.to_string()),
            );
        }
        if self.lock.is_some() {
            left.extend(cluster.delete_own_objects().await);
        }
        left
    }

    async fn add_streams(
        &mut self,
        options: &ObservationOptions,
        declared: Vec<Stream>,
        interrupted: &CancellationToken,
    ) -> Result<(), ClusterError> {
        let urls = self.open_urls(&options.urls)?;
        self.choose_streams(options, urls).await;
        if options.probes_workloads {
            interrupted.run_until_cancelled(self.add_workload_streams()).await;
        }
        if options.checks_state {
            interrupted.run_until_cancelled(self.choose_watches()).await;
        }
        if interrupted.is_cancelled() {
            return Ok(());
        }
        let mut from_workers = options.declared.iter().filter(|(_, stream)| stream.is_from_workers());
        if let Some((name, _)) = from_workers.next().filter(|_| self.cluster.placed().is_none()) {
            let why = format!("it needs recoup's pods on the workers; {}", self.not_testable.join("; "));
            return Err(ClusterError::Stream { name: name.clone(), why });
        }
        let opened = interrupted.run_until_cancelled(self.cluster.open_streams(&options.declared, &declared));
        if opened.await.transpose()?.is_some() {
            self.streams.extend(declared);
        }
        if self.streams.is_empty() {
            let why = format!(
                "nothing can be observed: {}; `{}` prints a manifest with the permissions that recoup needs",
                self.not_testable.join("; "),
                Remedy::Permissions
            );
            return Err(ClusterError::Kubeconfig { why, source: None });
        }
        Ok(())
    }

    async fn add_workload_streams(&mut self) {
        let functions = [ClusterFunction::NewConnections, ClusterFunction::KeepAlive];
        let found: Discovery = self.cluster.open_functions(&functions, &[], &[], None).await;
        self.not_testable.extend(found.gaps_of(ClusterFunction::NewConnections).map(ToString::to_string));
        self.streams
            .extend(found.offerings.into_iter().map(|(function, object)| offering_stream(function, object)));
    }

    /// Watches each resource cluster-wide or, if RBAC does not allow that, in the user's namespace.
    async fn choose_watches(&mut self) {
        let watches = self.cluster.object_watches();
        let namespace = self.cluster.observer.guest_of.as_deref().unwrap_or("default");
        let resources = Resource::OF_APPLICATIONS.iter().chain(&[Resource::Node]);
        let mut targets: Vec<WatchTarget> = resources.map(|resource| resource.in_cluster()).collect();
        let rejected = watches.rejected(&targets).await;
        for target in
            targets.iter_mut().filter(|target| target.resource.is_namespaced() && rejected.contains(target))
        {
            *target = target.resource.in_namespace(namespace);
        }
        let still_rejected = watches.rejected(&targets).await;
        targets.retain(|target| !still_rejected.contains(target));
        if !rejected.is_empty() {
            let names: Vec<String> = rejected.iter().map(WatchTarget::to_string).collect();
            let is_partial = targets.iter().any(|target| target.namespace.is_some());
            let scope =
                if is_partial { format!(" outside the namespace {namespace}") } else { String::new() };
            self.not_testable.push(format!(
                "the state of objects{scope}: recoup has no permission to list and watch {}",
                names.join(", ")
            ));
        }
        self.watched = targets;
    }

    /// Opens an HTTP stream for each `--url`, named by its host and port.
    fn open_urls(&self, urls: &[String]) -> Result<Vec<Observation>, ClusterError> {
        let mut all = Vec::new();
        for text in urls {
            let url: reqwest::Url = text.parse().map_err(|error| ClusterError::Missing {
                missing: format!("--url {text:?} is not a URL ({error})"),
                remedy: "use a full URL, for example https://shop.example.com/healthz".into(),
            })?;
            let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
            let mut name = format!("{}{port}", url.host_str().unwrap_or_default());
            if all.contains(&Observation::Url { name: name.clone() }) {
                name = format!("{name}-{}", all.len() + 1);
            }
            let observation = Observation::Url { name };
            let stream = HttpStream::of_option(text, self.cluster.sender_pod.clone());
            let stream = stream.map_err(|failure| ClusterError::Stream {
                name: observation.stream(),
                why: failure.message,
            })?;
            self.cluster.observer.declared.insert(&observation.stream(), Arc::new(stream));
            all.push(observation);
        }
        all.sort();
        Ok(all)
    }

    /// Whether keep-alive connections use HTTP/2.
    async fn speaks_http2(&self) -> Result<bool, Failure> {
        let call = read_call(self.cluster.observer.guest_of.as_deref(), Freshness::Cache);
        let asked = self.cluster.api.lb.requests.send(Conn::Reused, call);
        Ok(timeout(FIRST_REQUEST_LIMIT, asked).await.map_err(|_| timed_out(FIRST_REQUEST_LIMIT))??.version()
            == Version::HTTP_2)
    }

    /// Adds the built-in streams that the user's RBAC permissions allow, and a stream for each of the `urls`.
    async fn choose_streams(&mut self, options: &ObservationOptions, urls: Vec<Observation>) {
        let rate = options.rate;
        let mut requested: Vec<Observation> = Vec::new();
        for Server { endpoint: via, .. } in self.cluster.api.all() {
            for conn in [Conn::New, Conn::Reused] {
                requested.push(Observation::ApiRead {
                    via: via.clone(),
                    conn,
                    from: Freshness::Linearizable,
                });
                if !options.read_only {
                    requested.push(Observation::ApiWrite { via: via.clone(), conn });
                }
            }
            if !options.read_only {
                requested.push(Observation::ApiWatch { via: via.clone() });
            }
        }
        if options.read_only {
            self.not_testable.push("writes: skipped because of --read-only".into());
        }
        requested.extend(urls);
        requested.extend(self.leases().await.into_iter().map(|name| Observation::Lease { name }));
        let nodes = self.cluster.fingerprint.nodes.len();
        if nodes > 0 {
            requested.push(Observation::Nodes);
        }
        requested.push(Observation::ControlPlane);
        // First collect the certificates of all API servers behind the address, so that only later ones count as new.
        let read = Observation::ApiRead { via: Endpoint::Lb, conn: Conn::New, from: Freshness::Linearizable };
        let first = Attempt { number: 0, timeout: FIRST_REQUEST_LIMIT };
        let certificates = (0..FIRST_CONNECTIONS).map(|_| self.cluster.observe(&read, first));
        let responses = requested.iter().map(|observation| self.cluster.observe(observation, first));
        let (_, responses) = tokio::join!(join_all(certificates), join_all(responses));
        for (observation, response) in requested.into_iter().zip(responses) {
            let stream = observation.stream();
            match response {
                // A rejection is permanent. Other failures may be transient, and observing them is the point.
                Err(failure) if failure.class == FailureClass::Rejected => {
                    self.not_testable.push(format!("{stream}: {}", failure.message));
                    continue;
                }
                Ok(Response::Containers(found)) if found.is_empty() => {
                    self.not_testable.push(format!("{stream}: the API server lists no control plane pods"));
                    continue;
                }
                _ => {}
            }
            let period = match &observation {
                // A list of 50 nodes is about 500 kB.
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
        match self.speaks_http2().await {
            Ok(true) => {}
            Ok(false) => self.notes.push(
                "the server does not offer HTTP/2: keep-alive connections use HTTP/1.1, one request at a time each"
                    .into(),
            ),
            Err(_) => self.notes.push("could not determine the HTTP version of keep-alive connections".into()),
        }
    }

    /// The leader election Leases of the components, and the identity Leases of the API servers.
    async fn leases(&mut self) -> Vec<String> {
        let path = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases?resourceVersion=0";
        match self.cluster.api.lb.list_at_once::<Lease>(path, FIRST_REQUEST_LIMIT).await {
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
                self.not_testable.push(format!("control plane Leases: {}", failure.message));
                Vec::new()
            }
        }
    }
}
