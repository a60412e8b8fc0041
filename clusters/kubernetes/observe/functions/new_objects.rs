//! Changes or creates an object, and waits until the responsible component has acted on it.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use recoup_model::{cluster::observation::Failure, suite::Routing};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    ClusterDns,
    any_server::{AttemptApi, pending},
    client_pods::fetch_query,
    opened,
};
use crate::kubernetes::{
    client::{
        failure::observer,
        http::{Call, MERGE},
    },
    state::{KubernetesCluster, parse_address},
    workload::{
        manifests,
        names::{CONVERGE, NAMESPACE, apps},
    },
};

/// The timeout of a request from a node. It is short, because a request to a Service without a route hangs.
const REQUEST_LIMIT: Duration = Duration::from_millis(700);
/// How long after a Service's creation a node first uses it.
const FIRST_USE: Duration = Duration::from_millis(500);

/// The pod that sends a node's requests: its client pod, or its sender pod on the host network.
#[derive(Clone, Copy)]
pub(super) struct Requester<'c> {
    cluster: &'c KubernetesCluster,
    sender_pod: IpAddr,
    is_client_pod: bool,
}

impl<'c> Requester<'c> {
    pub fn new(
        cluster: &'c KubernetesCluster,
        node: &str,
        is_client_pod: bool,
    ) -> Result<Requester<'c>, Failure> {
        Ok(Requester { cluster, sender_pod: cluster.sender_pod_of(node)?, is_client_pod })
    }

    /// Resolves the name of `service`, which is `NAME.NAMESPACE`. Only the sender pod needs `dns`.
    pub async fn look_up(
        self,
        service: &str,
        dns: Option<&ClusterDns>,
        limit: Duration,
    ) -> Result<(), Failure> {
        let client = &self.cluster.sender_pod;
        if self.is_client_pod {
            let found =
                client.ask(self.sender_pod, &format!("/client?check=dns&name={service}"), limit).await;
            return found
                .map(drop)
                .map_err(|failure| Failure { message: failure.text().to_owned(), ..failure });
        }
        let ClusterDns { server, domain } = opened(&dns)?;
        client.look_up(self.sender_pod, *server, &format!("{service}.svc.{domain}"), limit).await.map(drop)
    }

    async fn fetch(self, address: SocketAddr) -> Result<(), Failure> {
        let client = &self.cluster.sender_pod;
        match self.is_client_pod {
            true => client.ask(self.sender_pod, &fetch_query(address), REQUEST_LIMIT).await.map(drop),
            false => client.identify(self.sender_pod, address, REQUEST_LIMIT).await.map(drop),
        }
    }
}

/// Changes an annotation, which increments a Deployment's generation but starts no pod.
pub(super) async fn change_deployment(api: &AttemptApi) -> Result<(), Failure> {
    let path = apps("deployments", CONVERGE);
    let patch = json!({"metadata": {"annotations": {"recoup.dev/probe": rand::random::<u32>().to_string()}}});
    let changed = api.retry(|| api.write(Call::patch(&path, MERGE, patch.to_string()))).await?;
    api.retry(|| async {
        if api.read(&path).await?["status"]["observedGeneration"].as_i64()
            < changed["metadata"]["generation"].as_i64()
        {
            return Err(pending("no controller acted on a changed Deployment"));
        }
        Ok(())
    })
    .await
}

/// Waits until the scheduler binds a new pod.
pub(super) async fn schedule_pod(cluster: &KubernetesCluster, api: &AttemptApi) -> Result<(), Failure> {
    let mut manifest = cluster.schedule_pod();
    // Starting the pod would take CPU time from the other nodes. The scheduler ignores this label, but the kubelet
    // rejects the pod. See `rejectPodAdmissionBasedOnOSSelector` in
    // <https://github.com/kubernetes/kubernetes/blob/v1.34.3/pkg/kubelet/lifecycle/predicate.go>.
    if cluster.fingerprint.provider.shares_host() {
        manifest["metadata"]["labels"]["kubernetes.io/os"] = json!("none");
    }
    let created = api.retry(|| api.create("pods", manifest.clone())).await?;
    api.retry(|| async {
        let pod = api.read(&created.path).await?;
        if pod["spec"]["nodeName"].is_string() {
            return Ok(());
        }
        let why = pod["status"]["conditions"][0]["message"].as_str().unwrap_or("no scheduler acted on it");
        Err(pending(format!("a new pod was not scheduled: {why}")))
    })
    .await
}

/// Waits until the kubelet of `node` runs a new pod. The pod bypasses the scheduler. With `uses_cluster`, it must
/// also resolve a name, and reach the API with a new token.
pub(super) async fn start_pod(
    cluster: &KubernetesCluster,
    api: &AttemptApi,
    node: &str,
    uses_cluster: bool,
) -> Result<(), Failure> {
    let mut manifest = cluster.schedule_pod();
    manifest["spec"]["nodeName"] = json!(node);
    if uses_cluster {
        manifest["spec"]["automountServiceAccountToken"] = json!(true);
        manifest["spec"]["restartPolicy"] = json!("Never");
        manifest["spec"]["containers"][0]["command"][1] = json!("check");
    }
    let created = api.retry(|| api.create("pods", manifest.clone())).await?;
    api.retry(|| async {
        let status = api.read(&created.path).await?["status"].take();
        let exit: &Value = &status["containerStatuses"][0]["state"]["terminated"];
        match exit["exitCode"].as_i64() {
            Some(0) => return Ok(()),
            Some(_) => {
                let why: &str = [&exit["message"], &exit["reason"]]
                    .into_iter()
                    .find_map(Value::as_str)
                    .unwrap_or_default();
                return Err(pending(format!("a new pod failed: {}", why.trim())));
            }
            None if status["phase"] == "Running" && uses_cluster => {
                return Err(pending("a new pod has not resolved a name and reached the API"));
            }
            None if status["phase"] == "Running" => return Ok(()),
            None => {}
        }
        let waiting = &status["containerStatuses"][0]["state"]["waiting"];
        let why =
            [&status["message"], &waiting["message"], &waiting["reason"]].into_iter().find_map(Value::as_str);
        Err(pending(format!("a new pod did not start: {}", why.unwrap_or("the kubelet reported no status"))))
    })
    .await
}

/// Waits until a node reaches the echo pods through a new Service.
pub(super) async fn route_service(api: &AttemptApi, from: Requester<'_>) -> Result<(), Failure> {
    let created = api.retry(|| api.create("services", manifests::service("", Routing::Even).object)).await?;
    let address = parse_address(created.object["spec"]["clusterIP"].as_str()).map_err(observer)?;
    sleep(FIRST_USE).await;
    let response = api.retry(|| from.fetch(address)).await;
    response.map_err(|failure| {
        Failure::new(failure.class, format!("a new Service was not reachable ({})", failure.message))
    })
}

/// Waits until a node resolves the name of a new Service. Each lookup uses another Service, because DNS
/// servers cache the response that a name does not exist.
pub(super) async fn resolve_service(
    api: &AttemptApi,
    from: Requester<'_>,
    dns: Option<&ClusterDns>,
) -> Result<(), Failure> {
    /// The number of lookups that must succeed, so that most attempts reach every DNS replica.
    const LOOKUPS: usize = 12;
    let mut manifest = manifests::service("", Routing::Even).object;
    // Neither the endpoint controllers nor kube-proxy have any work with such a Service.
    manifest["spec"]["selector"] = Value::Null;
    manifest["metadata"]["labels"]["service.kubernetes.io/service-proxy-name"] = json!("recoup");
    let mut delays = (1..).map(|number: u32| FIRST_USE * number.min(6));
    api.retry(|| {
        let (manifest, delay) = (manifest.clone(), delays.next().unwrap_or(FIRST_USE));
        async move {
            let created = api.create("services", manifest).await?;
            sleep(delay).await;
            let name = format!("{}.{NAMESPACE}", created.name);
            for _ in 0..LOOKUPS {
                from.look_up(&name, dns, REQUEST_LIMIT).await?;
            }
            Ok(())
        }
    })
    .await
}
