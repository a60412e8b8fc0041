//! The addresses of a user's Services and pods. The last known ones stay in use while the API is down.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use k8s_openapi::api::core::v1::{Pod, Service};
use kube::{api::ListParams, core::Request};
use recoup_model::{
    cluster::{
        objects::PodSelector,
        observation::{Failure, FailureClass},
    },
    streams::{Namespaced, Port},
};
use tokio::time::Instant;

use super::declared::unfit;
use crate::kubernetes::{
    client::{
        api::{Api, REQUEST_TIMEOUT, Server},
        failure::{observer, status},
    },
    objects::{api::ObjectApi, states::pod_state},
    workload::manifests::pods_in,
};

/// Time limit of a look for new addresses; the next one asks another API server.
const LOOK_LIMIT: Duration = Duration::from_secs(1);

/// The cluster IP of a Service, unless it is headless.
fn cluster_ip(service: &Service) -> Option<IpAddr> {
    service.spec.as_ref()?.cluster_ip.as_ref()?.parse().ok()
}

/// The address of the cluster's DNS Service.
pub async fn name_server(server: &Server) -> Result<SocketAddr, Failure> {
    let path = "/api/v1/namespaces/kube-system/services?labelSelector=k8s-app%3Dkube-dns";
    let found = server.list::<Service>(path, REQUEST_TIMEOUT).await?.iter().find_map(cluster_ip);
    let found = found.ok_or_else(|| unfit("kube-system has no Service with the label k8s-app=kube-dns"))?;
    Ok(SocketAddr::new(found, 53))
}

/// Reads through one API server for as long as it answers, and then through the next.
struct Reader {
    api: Arc<Api>,
    turn: AtomicU64,
}

impl Reader {
    async fn read<T: serde::de::DeserializeOwned>(&self, path: &str, limit: Duration) -> Result<T, Failure> {
        let turn = self.turn.load(Relaxed);
        let answer = self.api.in_turn(turn).read(path, limit).await;
        answer.inspect_err(|_| _ = self.turn.fetch_max(turn + 1, Relaxed))
    }
}

/// The pods of a selector.
pub struct PodList {
    reader: Reader,
    path: String,
}

impl PodList {
    /// Reads the selector of their Deployment, and lists them once.
    pub async fn open(of: &PodSelector, api: &Arc<Api>) -> Result<PodList, Failure> {
        let labels = ObjectApi::new(&api.lb).label_selector(of, REQUEST_TIMEOUT).await?;
        let request = Request::new(pods_in(&of.namespace)).list(&ListParams::default().labels(&labels));
        let path = request.map_err(observer)?.uri().to_string();
        let pods = PodList { reader: Reader { api: Arc::clone(api), turn: AtomicU64::new(0) }, path };
        api.lb.list::<Pod>(&pods.path, REQUEST_TIMEOUT).await.map(|_| pods)
    }

    /// Those that are ready, and not being deleted.
    pub async fn ready(&self, limit: Duration) -> Result<Vec<Pod>, Failure> {
        let mut pods = self.reader.read::<k8s_openapi::List<Pod>>(&self.path, limit).await?.items;
        pods.retain(|pod| pod_state(pod).serves());
        Ok(pods)
    }
}

enum Source {
    /// `outside`: a node, whose port is used if the Service has no load balancer; none for its cluster IP.
    Service {
        reader: Reader,
        path: String,
        outside: Option<IpAddr>,
    },
    Pods(PodList),
}

/// The hosts and ports of a Service or of ready pods.
pub struct Addresses {
    source: Source,
    port: Option<Port>,
    known: Mutex<Vec<(String, u16)>>,
    /// When the last look ended; locked during a look.
    looked: Arc<tokio::sync::Mutex<Instant>>,
}

impl Addresses {
    /// The cluster IP of a Service. With `outside`, its load balancer, or else its port on the node at that address.
    pub async fn of_service(
        Namespaced { namespace, name }: &Namespaced,
        port: Option<Port>,
        outside: Option<IpAddr>,
        may_be_missing: bool,
        api: &Arc<Api>,
    ) -> Result<Arc<Addresses>, Failure> {
        let path = format!("/api/v1/namespaces/{namespace}/services/{name}");
        let reader = Reader { api: Arc::clone(api), turn: AtomicU64::new(0) };
        Addresses::open(Source::Service { reader, path, outside }, port, may_be_missing).await
    }

    pub async fn of_pods(
        of: &PodSelector,
        port: Option<Port>,
        api: &Arc<Api>,
    ) -> Result<Arc<Addresses>, Failure> {
        Addresses::open(Source::Pods(PodList::open(of, api).await?), port, false).await
    }

    async fn open(
        source: Source,
        port: Option<Port>,
        may_be_missing: bool,
    ) -> Result<Arc<Addresses>, Failure> {
        let addresses =
            Addresses { source, port, known: Mutex::default(), looked: Arc::new(Instant::now().into()) };
        match addresses.look(REQUEST_TIMEOUT).await {
            Err(failure) if !(may_be_missing && status(&failure) == Some(404)) => Err(failure),
            _ => Ok(Arc::new(addresses)),
        }
    }

    /// The address for the attempt of that number. Looks for changes in the background, so that the API is not part of
    /// what is measured.
    pub fn pick(self: &Arc<Self>, number: u64) -> Result<(String, u16), Failure> {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let is_service = matches!(self.source, Source::Service { .. });
        // A Service gets another address only if it is created again.
        let period = Duration::from_millis(if is_service && !known.is_empty() { 1000 } else { 200 });
        if let Some(mut looked) =
            Arc::clone(&self.looked).try_lock_owned().ok().filter(|at| at.elapsed() >= period)
        {
            let this = Arc::clone(self);
            tokio::spawn(async move {
                this.look(LOOK_LIMIT).await.ok();
                *looked = Instant::now();
            });
        }
        let picked = known.get(number as usize % known.len().max(1)).cloned();
        let why = if is_service { "the Service does not exist" } else { "no pod is ready" };
        picked.ok_or_else(|| Failure::new(FailureClass::Unavailable, why))
    }

    async fn look(&self, limit: Duration) -> Result<(), Failure> {
        let port = self.port.as_ref();
        let found = match &self.source {
            Source::Service { reader, path, outside } => {
                vec![of_service(&reader.read(path, limit).await?, port, *outside)?]
            }
            Source::Pods(pods) => {
                pods.ready(limit).await?.iter().map(|pod| of_pod(pod, port)).collect::<Result<_, _>>()?
            }
        };
        *self.known.lock().unwrap_or_else(PoisonError::into_inner) = found;
        Ok(())
    }
}

/// The index of the wanted port among these names and numbers, or of the only one.
fn choose(ports: &[(Option<&str>, i32)], wanted: Option<&Port>) -> Result<usize, Failure> {
    let found = ports.iter().position(|(name, number)| match wanted {
        None => ports.len() == 1,
        Some(Port::Number(wanted)) => i32::from(*wanted) == *number,
        Some(Port::Name(wanted)) => *name == Some(wanted),
    });
    found.ok_or_else(|| {
        let describe = |(name, number): &(Option<&str>, i32)| {
            name.map_or(number.to_string(), |name| format!("{number} ({name})"))
        };
        let all: Vec<String> = ports.iter().map(describe).collect();
        unfit(match all.is_empty() {
            true => "it declares no port: give `port` as a number".to_owned(),
            false => format!("`port` must be one of its ports: {}", all.join(", ")),
        })
    })
}

fn of_service(
    service: &Service,
    port: Option<&Port>,
    outside: Option<IpAddr>,
) -> Result<(String, u16), Failure> {
    let ip = cluster_ip(service)
        .ok_or_else(|| unfit("it has no cluster IP: request its `pods`, or a `url` from workers"))?;
    let ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
    let ports: Vec<_> =
        ports.filter(|port| port.protocol.as_deref().is_none_or(|one| one == "TCP")).collect();
    let named: Vec<_> = ports.iter().map(|port| (port.name.as_deref(), port.port)).collect();
    let port = ports[choose(&named, port)?];
    let balancers =
        service.status.as_ref().and_then(|status| status.load_balancer.as_ref()?.ingress.as_ref());
    let balancer =
        balancers.into_iter().flatten().find_map(|one| one.ip.clone().or_else(|| one.hostname.clone()));
    let (host, port) = match (outside, balancer, port.node_port) {
        (None, ..) => (ip.to_string(), port.port),
        (_, Some(balancer), _) => (balancer, port.port),
        (Some(node), _, Some(port)) => (node.to_string(), port),
        _ => return Err(unfit("it has neither a load balancer nor a node port: write `from: workers`")),
    };
    Ok((host, u16::try_from(port).map_err(unfit)?))
}

fn of_pod(pod: &Pod, port: Option<&Port>) -> Result<(String, u16), Failure> {
    let ip = pod_state(pod).ip.ok_or_else(|| observer("a ready pod has no address"))?;
    // A container may listen on a port that it does not declare.
    if let Some(Port::Number(number)) = port {
        return Ok((ip, *number));
    }
    let ports = pod.spec.iter().flat_map(|spec| &spec.containers).flat_map(|one| one.ports.iter().flatten());
    let named: Vec<_> = ports.map(|port| (port.name.as_deref(), port.container_port)).collect();
    Ok((ip, u16::try_from(named[choose(&named, port)?].1).map_err(unfit)?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_service_is_requested_at_the_address_that_the_sender_can_reach() {
        let ports =
            json!([{ "name": "web", "port": 80, "nodePort": 30080 }, { "name": "admin", "port": 81 }]);
        let mut service = json!({ "spec": { "clusterIP": "10.0.0.1", "ports": ports } });
        let find = |service: &serde_json::Value, port: Option<Port>, outside: bool| {
            let node = outside.then(|| IpAddr::from([172, 0, 0, 2]));
            let found = of_service(&serde_json::from_value(service.clone()).unwrap(), port.as_ref(), node);
            found.map_or_else(|failure| failure.message, |(host, port)| format!("{host}:{port}"))
        };
        let (web, admin) = (|| Some(Port::Number(80)), || Some(Port::Name("admin".into())));
        assert_eq!(find(&service, admin(), false), "10.0.0.1:81");
        assert_eq!(find(&service, web(), true), "172.0.0.2:30080");
        assert!(find(&service, admin(), true).contains("from: workers"));
        assert!(find(&service, None, false).ends_with("80 (web), 81 (admin)"));
        service["status"] = json!({ "loadBalancer": { "ingress": [{ "hostname": "lb" }] } });
        assert_eq!(find(&service, web(), true), "lb:80");
    }
}
