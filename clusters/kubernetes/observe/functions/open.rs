//! Finds out which functions a cluster offers, and which of them recoup can measure.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, PoisonError},
    time::Duration,
};

use recoup_model::{
    cluster::{
        accepted_risks::{AcceptedRisk, PROBE_VOLUMES, missing_entry},
        discovery::{Discovery, FunctionGap, GapState},
        function::ClusterFunction::{self, *},
        observation::{Failure, FailureClass},
        topology::NodeRole,
        workloads::Workloads as WorkloadMap,
    },
    probes::{Stream, offering_stream},
    streams::{Expect, Http, Statuses, Tls},
    suite::IngressMode,
};
use serde_json::Value;
use tokio::{sync::OnceCell, time::Instant};

use super::{
    ClusterDns, FunctionProbes,
    any_server::{AnyServer, LABEL},
    client_pods::{ClientPods, open_node_port},
    cluster_objects::DefaultClass,
    extensions::ExtensionProbe,
    nodes::NodeChecks,
    trial::gap,
    workloads::{self, UserWorkloads},
};
use crate::{
    Attempt, Poll,
    kubernetes::{
        client::{api::REQUEST_TIMEOUT, failure::observer, http::authority, lists::retried},
        discovery::{
            extensions::{Extension, admission_webhooks, aggregated_apis, conversion_webhooks},
            workloads::{ALL_PODS, list},
        },
        objects::json::text,
        observe::{addresses::name_server, declared::HttpStream},
        state::KubernetesCluster,
        workload::{ingress_class::IngressController, names::core},
    },
};

/// How long a function may fail before its first success.
const FIRST_SUCCESS: Duration = Duration::from_secs(20);
const ATTEMPT: Attempt = Attempt { number: 0, timeout: Duration::from_secs(2) };
/// The maximum number of aggregated APIs, and of webhooks, because each adds requests.
const MAX_EXTENSIONS: usize = 20;

/// One list of all pods, which the add-ons and the workloads share.
type AllPods = OnceCell<Result<WorkloadMap, Failure>>;

/// Why a function is not tested.
enum Unopened {
    /// The cluster does not offer the function, because it has none of this.
    Absent(&'static str),
    Unmeasurable(Failure),
    /// recoup could not list what the cluster offers.
    Unread(Failure),
}

/// Retries a list of what the cluster offers.
async fn discover<T, F: Future<Output = Result<T, Failure>>>(list: impl FnMut() -> F) -> Result<T, Unopened> {
    retried(list).await.map_err(Unopened::Unread)
}

impl From<Failure> for Unopened {
    fn from(failure: Failure) -> Unopened {
        Unopened::Unmeasurable(failure)
    }
}

impl KubernetesCluster {
    /// See [`crate::Fixtures::open_functions`].
    pub async fn open_function_probes(
        &self,
        functions: &[ClusterFunction],
        streams: &[Stream],
        accepted: &[AcceptedRisk],
    ) -> Discovery {
        self.release_volumes().await.iter().for_each(|left| tracing::error!("{left}"));
        let mut probes = FunctionProbes {
            measurable: Vec::new(),
            failing: OnceLock::new(),
            api: AnyServer::new(&self.api),
            dns: None,
            in_cluster_api: None,
            nodes: NodeChecks::default(),
            clients: None,
            extensions: BTreeMap::new(),
            add_ons: None,
            workloads: None,
            node_port: None,
            storage: None,
            ingress: None,
        };
        let mut found = Discovery::default();
        let mut without_clients: Failure = observer("the experiment must also test `pod-network`");
        if !functions.contains(&PodNetwork) {
            ClientPods::remove(self).await;
        } else if self.placed().is_some() {
            match ClientPods::deploy(self).await {
                Ok(clients) => probes.clients = Some(clients),
                Err(failure) => without_clients = failure,
            }
        }
        let pods = AllPods::new();
        for &function in functions {
            let (state, why) = match self
                .open_function(&mut probes, &mut found, function, &without_clients, &pods, accepted)
                .await
            {
                Ok(()) => {
                    probes.measurable.push(function);
                    continue;
                }
                Err(Unopened::Absent(what)) => (GapState::Absent, format!("the cluster has no {what}")),
                Err(Unopened::Unmeasurable(failure)) => (GapState::Unmeasurable, failure.message),
                Err(Unopened::Unread(failure)) => (GapState::Unread, failure.message),
            };
            found.gaps.push(FunctionGap { function, subject: None, state, why });
        }
        if probes.measurable.iter().any(|function| function.is_operation()) {
            self.remove_probed_objects().await;
        }
        let probes = Arc::new(probes);
        *self.observer.functions.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(&probes));

        // The baseline checks the other functions, without which no fault is injected.
        let is_tried = |function: ClusterFunction| {
            let uses_clients: bool =
                matches!(function, InClusterApi | Dns | NewNames | NewPods | ServiceRouting);
            probes.measurable.contains(&function)
                && (function.is_discovered() || uses_clients && probes.clients.is_some())
        };
        let offerings: Vec<Stream> = found
            .offerings
            .iter()
            .map(|(function, object)| offering_stream(*function, object.clone()))
            .collect();
        let tried: Vec<&Stream> = (streams.iter().chain(&offerings))
            .filter(|stream| {
                stream.observation.tested_function().is_some_and(|(function, _)| is_tried(function))
            })
            .collect();
        let (failing, gaps): (_, Vec<FunctionGap>) = self.try_streams(&tried).await.into_iter().unzip();
        probes.failing.get_or_init(|| failing);
        found.offerings.retain(|(_, object)| gaps.iter().all(|gap| gap.subject.as_ref() != Some(object)));
        found.gaps.extend(gaps);
        found
    }

    async fn open_function(
        &self,
        probes: &mut FunctionProbes,
        found: &mut Discovery,
        function: ClusterFunction,
        without_clients: &Failure,
        pods: &AllPods,
        accepted: &[AcceptedRisk],
    ) -> Result<(), Unopened> {
        let lb = &self.api.lb;
        if function.needs_image() && self.image.is_none() {
            return Err(
                observer("it needs recoup's own pods; add --deliver-binary or --workload-image").into()
            );
        }
        if (function.needs_sender_pods() || function.needs_client_pods()) && self.placed().is_none() {
            return Err(observer("recoup cannot reach its sender pods").into());
        }
        if function.needs_client_pods() && probes.clients.is_none() {
            return Err(without_clients.clone().into());
        }
        match function {
            Dns | NewNames if probes.clients.is_some() => {}
            Dns | NewNames => {
                probes.dns = Some(ClusterDns { server: name_server(lb).await?, domain: self.domain().await });
                self.await_first_success(probes, Dns).await?;
            }
            InClusterApi if probes.clients.is_some() => {}
            InClusterApi => {
                probes.in_cluster_api = Some(self.in_cluster_api().await?);
                self.await_first_success(probes, function).await?;
            }
            Heartbeats | Rejoin => self.await_first_success(probes, function).await?,
            PodNetwork if self.fingerprint.nodes.len() < 2 => return Err(Unopened::Absent("second node")),
            AddOns => self.open_add_ons(probes, found, pods).await?,
            Workloads => {
                let all: WorkloadMap = self.all_workloads(pods).await?;
                let opened: Option<UserWorkloads> = UserWorkloads::open(&self.api, all).await;
                probes.workloads = Some(opened.ok_or(Unopened::Absent("workload other than its add-ons"))?);
            }
            AggregatedApis => {
                self.open_extensions(probes, found, discover(|| aggregated_apis(lb)).await?, "aggregated API")
                    .await?
            }
            Webhooks => {
                let (admission, conversion) = tokio::try_join!(
                    discover(|| admission_webhooks(lb)),
                    discover(|| conversion_webhooks(lb))
                )?;
                self.open_extensions(
                    probes,
                    found,
                    [admission, conversion].concat(),
                    "webhook that fails closed",
                )
                .await?;
            }
            NodePorts => probes.node_port = Some(open_node_port(self).await?),
            Volumes => {
                let class: DefaultClass = discover(|| DefaultClass::find(lb))
                    .await?
                    .ok_or(Unopened::Absent("default StorageClass"))?;
                if let Some(remedy) =
                    missing_entry(accepted, PROBE_VOLUMES, &class.object()).filter(|_| !self.own)
                {
                    let why: String = format!("each attempt would create a volume; {remedy}");
                    return Err(Failure { message: why, ..observer("") }.into());
                }
                probes.storage = Some(class);
            }
            Ingress => self.open_ingress(probes).await?,
            _ => {}
        }
        Ok(())
    }

    /// A firewall or missing RBAC permissions may prevent the requests of a function even without a fault.
    async fn await_first_success(
        &self,
        probes: &FunctionProbes,
        function: ClusterFunction,
    ) -> Result<(), Failure> {
        let node = self.fingerprint.with_role(NodeRole::Worker).next().or(self.fingerprint.nodes.first());
        let node = node.ok_or_else(|| observer("the API lists no nodes"))?;
        let poll = Poll::new(Duration::from_millis(500), FIRST_SUCCESS);
        poll.retry(
            || probes.test(self, function, &node.name, ATTEMPT),
            |failure| failure.class == FailureClass::Rejected,
        )
        .await
    }

    async fn all_workloads(&self, pods: &AllPods) -> Result<WorkloadMap, Unopened> {
        let paths: [String; 1] = [ALL_PODS.to_owned()];
        pods.get_or_init(|| retried(|| list(&self.api.lb, &paths, REQUEST_TIMEOUT)))
            .await
            .clone()
            .map_err(Unopened::Unread)
    }

    async fn open_add_ons(
        &self,
        probes: &mut FunctionProbes,
        found: &mut Discovery,
        pods: &AllPods,
    ) -> Result<(), Unopened> {
        let all: WorkloadMap = self.all_workloads(pods).await?;
        let add_ons = probes.add_ons.insert(workloads::AddOns::new(&self.api, &all));
        for (object, nodes) in &add_ons.before {
            if nodes.is_empty() {
                found.gaps.push(gap(
                    AddOns,
                    Some(object),
                    &Failure::new(FailureClass::Unavailable, "no pod is ready"),
                ));
            } else {
                found.offerings.push((AddOns, object.clone()));
            }
        }
        if add_ons.before.is_empty() { Err(Unopened::Absent("add-on")) } else { Ok(()) }
    }

    async fn open_extensions(
        &self,
        probes: &mut FunctionProbes,
        found: &mut Discovery,
        extensions: Vec<Extension>,
        what: &'static str,
    ) -> Result<(), Unopened> {
        let by_object: BTreeMap<String, &Extension> =
            extensions.iter().map(|extension| (extension.object(), extension)).collect();
        for (number, (object, extension)) in by_object.into_iter().enumerate() {
            let opened: Result<ExtensionProbe, Failure> = match number < MAX_EXTENSIONS {
                true => ExtensionProbe::open(&self.api.lb, extension).await,
                false => Err(observer(format!("recoup tests only the first {MAX_EXTENSIONS}"))),
            };
            match opened {
                Ok(probe) => {
                    probes.extensions.insert(object.clone(), probe);
                    found.offerings.push((extension.function(), object));
                }
                Err(failure) => found.gaps.push(gap(extension.function(), Some(&object), &failure)),
            }
        }
        if extensions.is_empty() { Err(Unopened::Absent(what)) } else { Ok(()) }
    }

    async fn open_ingress(&self, probes: &mut FunctionProbes) -> Result<(), Unopened> {
        let Some(IngressController::Class(_)) = self.ingress else {
            return Err(Unopened::Absent("IngressClass that recoup may use"));
        };
        // The mode applies only to recoup's stand-in.
        let (address, _) = self
            .place_ingress(IngressMode::Reload, Instant::now() + FIRST_SUCCESS)
            .await
            .map_err(observer)?;
        if self.fingerprint.nodes.iter().any(|node| node.address == address.ip()) {
            return Err(observer("the controller has only the addresses of nodes, and recoup cannot tell how clients choose one").into());
        }
        probes.ingress = Some(address);
        Ok(())
    }

    /// The domain in CoreDNS's configuration, or else the default.
    async fn domain(&self) -> String {
        let read =
            self.api.lb.read::<Value>("/api/v1/namespaces/kube-system/configmaps/coredns", REQUEST_TIMEOUT);
        let config = read.await.unwrap_or_default();
        let mut plugins = text(&config["data"]["Corefile"])
            .lines()
            .filter_map(|line| line.trim().strip_prefix("kubernetes "));
        let domain = plugins.find_map(|zones| {
            zones.split_whitespace().next().filter(|zone| zone.starts_with(char::is_alphanumeric))
        });
        domain.unwrap_or("cluster.local").to_owned()
    }

    /// Requests for `/readyz` at the cluster IP of the Service `kubernetes`. They carry no credentials, so the
    /// certificate need not be verified, and a server that rejects anonymous requests counts as working.
    async fn in_cluster_api(&self) -> Result<(String, HttpStream), Failure> {
        let service: Value =
            self.api.lb.read("/api/v1/namespaces/default/services/kubernetes", REQUEST_TIMEOUT).await?;
        let address = authority(text(&service["spec"]["clusterIP"]), &service["spec"]["ports"][0]["port"]);
        let settings = Http {
            url: Some(format!("https://{address}/readyz")),
            tls: Some(Tls { insecure: true, ..Tls::default() }),
            expect: Expect { status: Some(Statuses::Any(vec![200, 401, 403])), body: None },
            ..Http::default()
        };
        Ok((address, HttpStream::of_url(&settings, self.sender_pod.clone())?))
    }

    /// Deletes the PVCs of the last experiment once they are bound. Describes those that may leave a disk behind.
    pub async fn release_volumes(&self) -> Vec<String> {
        let probes = self.observer.functions.read().unwrap_or_else(PoisonError::into_inner).clone();
        match probes.as_ref().and_then(|probes| probes.storage.as_ref()) {
            Some(class) => class.release(&self.api.lb).await,
            None => Vec::new(),
        }
    }

    /// Deletes the objects that an earlier experiment could not delete. The fixture deletes such pods.
    async fn remove_probed_objects(&self) {
        for collection in ["services", "persistentvolumeclaims"].map(core) {
            let left = self
                .api
                .lb
                .list::<Value>(format!("{collection}?labelSelector={LABEL}"), REQUEST_TIMEOUT)
                .await;
            for object in left.unwrap_or_default() {
                let path = format!("{collection}/{}", text(&object["metadata"]["name"]));
                self.api.lb.delete(path, REQUEST_TIMEOUT).await.ok();
            }
        }
    }
}
