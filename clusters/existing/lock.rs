//! The lock of a cluster that is reached through a kubeconfig: a Lease in recoup's namespace, which the
//! holder renews. For a local kind cluster, the nodes are locked as well, to exclude runs that select the
//! cluster by name.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use hyper::Method;
use jiff::Timestamp;
use k8s_openapi::{api::coordination::v1::Lease, serde_json::json};
use recoup_model::cluster::{
    observation::{Conn, Failure},
    topology::Node,
};
use tokio::{
    task::AbortHandle,
    time::{Instant, sleep},
};

use crate::{
    ClusterError, ClusterLock, Holder, docker,
    error::while_doing,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            http::{Call, MERGE, parse},
        },
        objects::namespace,
        workload::names::NAMESPACE,
    },
};

/// The holder is considered dead if it does not renew the Lease for this long.
const DURATION: Duration = Duration::from_secs(30);
/// Time between renewals. A renewal may safely fail during an API outage, because no other process can
/// acquire the Lease then.
const RENEWAL: Duration = Duration::from_secs(10);
/// The polling interval for a Lease that another process holds.
const POLL_PERIOD: Duration = Duration::from_secs(2);

fn path() -> String {
    format!("/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases")
}

/// Acquires the lock. If a Lease exists but is not being renewed, waits for it to expire.
///
/// # Errors
/// Returns [`ClusterError::InUse`] if another process is renewing the Lease, or the error of a failed
/// request.
pub async fn take(
    lb: Server,
    cluster: &str,
    nodes: &[Node],
    holder: &Holder,
) -> Result<Arc<dyn ClusterLock>, ClusterError> {
    let on_nodes = unless_in_use(docker::lock::take_by_nodes(nodes, holder).await)?.flatten();
    let deadline = Instant::now() + DURATION;
    let new_namespace = !namespace::wait_until_available(&lb, NAMESPACE, deadline).await?;
    namespace::manifest(NAMESPACE).apply(&lb, deadline).await?;
    let failed = || while_doing("lock the cluster with a Lease");
    // Restart the timer, because another process may have created its Lease during the wait for the
    // namespace.
    let deadline = Instant::now() + DURATION;
    let identity = serde_json::to_string(holder).unwrap_or_default();
    let mut seen: Option<Lease> = None;
    loop {
        match create(&lb, &identity).await {
            Ok(()) => break,
            Err(failure) if failure.status == Some(409) => {}
            Err(failure) => {
                // Without the lock, the run never reaches the cleanup that deletes the namespace.
                if new_namespace {
                    remove_namespace(&lb).await;
                }
                return Err(failed()(failure));
            }
        }
        let lease = match lb.read::<Lease>(format!("{}/recoup", path()), REQUEST_TIMEOUT).await {
            Ok(lease) => lease,
            Err(failure) if failure.status == Some(404) => continue,
            Err(failure) => return Err(failed()(failure)),
        };
        let renewed = |lease: &Lease| lease.spec.as_ref()?.renew_time.clone();
        if seen.as_ref().is_some_and(|before| renewed(before) != renewed(&lease)) {
            let holder = lease.spec.and_then(|spec| serde_json::from_str(&spec.holder_identity?).ok());
            return Err(ClusterError::in_use(cluster, holder));
        }
        if Instant::now() >= deadline {
            // The holder has died. The preconditions protect a new Lease that a faster process may have created since.
            let seen =
                json!({ "uid": lease.metadata.uid, "resourceVersion": lease.metadata.resource_version });
            let options = json!({ "apiVersion": "v1", "kind": "DeleteOptions", "preconditions": seen });
            let call = Call { method: Method::DELETE, ..Call::post(format!("{}/recoup", path()), &options) };
            match lb.call(Conn::Reused, call, REQUEST_TIMEOUT).await {
                Err(failure) if !matches!(failure.status, Some(404 | 409)) => {
                    return Err(failed()(failure));
                }
                _ => {}
            }
        }
        seen = Some(lease);
        sleep(POLL_PERIOD).await;
    }
    let lb = Arc::new(lb);
    let held = Arc::new(AtomicBool::new(true));
    let renewing = keep_renewed(Arc::clone(&lb), identity.clone(), Arc::clone(&held));
    let renewing = tokio::spawn(renewing).abort_handle();
    Ok(Arc::new(Lock { lb, identity, held, renewing, on_nodes, new_namespace }))
}

async fn remove_namespace(lb: &Server) {
    if let Err(failure) = lb.delete(namespace::manifest(NAMESPACE).path, REQUEST_TIMEOUT).await {
        tracing::warn!(%failure, "failed to delete the namespace {NAMESPACE}");
    }
}

/// Ignores every error except `InUse`: without Docker, the Lease alone is the lock.
fn unless_in_use<T>(locked: Result<T, ClusterError>) -> Result<Option<T>, ClusterError> {
    match locked {
        Ok(lock) => Ok(Some(lock)),
        Err(error @ ClusterError::InUse { .. }) => Err(error),
        Err(error) => {
            tracing::warn!(%error, "failed to lock the cluster's nodes");
            Ok(None)
        }
    }
}

fn now() -> String {
    Timestamp::now().strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string()
}

async fn create(lb: &Server, identity: &str) -> Result<(), Failure> {
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": { "name": "recoup" },
        "spec": { "holderIdentity": identity, "leaseDurationSeconds": DURATION.as_secs(), "renewTime": now() },
    });
    lb.call(Conn::Reused, Call::post(path(), &lease), REQUEST_TIMEOUT).await.map(drop)
}

/// Renews the Lease. Returns false if another process acquired it, or deleted it along with the namespace.
async fn renew(lb: &Server, identity: &str) -> bool {
    let spec = json!({ "spec": { "renewTime": now() } }).to_string();
    let call = Call::patch(format!("{}/recoup", path()), MERGE, spec);
    let response = lb.call(Conn::Reused, call, REQUEST_TIMEOUT).await;
    match response.and_then(|response| parse::<Lease>(&response)) {
        Ok(lease) => lease.spec.and_then(|spec| spec.holder_identity).as_deref() == Some(identity),
        Err(failure) => {
            tracing::debug!(%failure, "the cluster's Lease was not renewed");
            failure.status != Some(404)
        }
    }
}

async fn keep_renewed(lb: Arc<Server>, identity: String, held: Arc<AtomicBool>) {
    loop {
        sleep(RENEWAL).await;
        if !renew(&lb, &identity).await {
            held.store(false, Ordering::Relaxed);
            // Stop here: renewing another process's Lease would keep it valid after that process dies.
            return;
        }
    }
}

struct Lock {
    lb: Arc<Server>,
    /// The Lease's `holderIdentity`.
    identity: String,
    held: Arc<AtomicBool>,
    renewing: AbortHandle,
    /// The additional lock on the nodes of a local kind cluster.
    on_nodes: Option<Arc<dyn ClusterLock>>,
    /// recoup's namespace was created for the Lease.
    new_namespace: bool,
}

#[async_trait]
impl ClusterLock for Lock {
    fn is_held(&self) -> bool {
        self.held.load(Ordering::Relaxed) && self.on_nodes.as_ref().is_none_or(|lock| lock.is_held())
    }

    async fn renew(&self) -> Result<(), ClusterError> {
        if let Some(lock) = &self.on_nodes {
            unless_in_use(lock.renew().await)?;
        }
        // The Lease may have expired unnoticed while this host was suspended.
        if self.held.load(Ordering::Relaxed) && renew(&self.lb, &self.identity).await {
            return Ok(());
        }
        self.held.store(false, Ordering::Relaxed);
        Err(ClusterError::Missing {
            missing: format!("this run lost its cluster lock, the Lease recoup in namespace {NAMESPACE}"),
            remedy: "another process deleted or acquired the Lease; start the run again".to_owned(),
        })
    }

    fn free_since(&self) -> Option<Instant> {
        self.on_nodes.as_ref()?.free_since()
    }

    async fn clean_up(&self) {
        // Another process may hold the Lease by now.
        if self.new_namespace && self.held.load(Ordering::Relaxed) {
            remove_namespace(&self.lb).await;
        }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        self.renewing.abort();
        // Another process may hold the Lease by now.
        if !self.held.load(Ordering::Relaxed) {
            return;
        }
        let lb = Arc::clone(&self.lb);
        // Without a runtime the Lease expires by itself.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { lb.delete(format!("{}/recoup", path()), REQUEST_TIMEOUT).await.ok() });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::method};

    use super::*;
    use crate::{kubernetes::example::server, ownership::Role};

    #[tokio::test]
    async fn a_user_without_permissions_for_leases_leaves_no_namespace() {
        let mock = MockServer::start().await;
        for (verb, status) in [("PATCH", 200_u16), ("POST", 403), ("DELETE", 200)] {
            let response = ResponseTemplate::new(status).set_body_json(json!({}));
            Mock::given(method(verb)).respond_with(response).mount(&mock).await;
        }
        let holder = Holder::this_process(Role::Run, Path::new("."));
        assert!(take(server(&mock.uri()), "c", &[], &holder).await.is_err());
        let requests = mock.received_requests().await.unwrap();
        let mut deleted = requests.iter().filter(|request| request.method == "DELETE");
        assert!(deleted.any(|request| request.url.path() == "/api/v1/namespaces/recoup"));
    }

    /// A lock whose `held` flag has this value.
    fn lock(mock: &MockServer, held: bool) -> Lock {
        Lock {
            lb: Arc::new(server(&mock.uri())),
            identity: "ours".to_owned(),
            held: Arc::new(AtomicBool::new(held)),
            renewing: tokio::spawn(async {}).abort_handle(),
            on_nodes: None,
            new_namespace: false,
        }
    }

    #[tokio::test]
    async fn a_lock_that_was_lost_unnoticed_is_not_renewed() {
        for (holder, is_ours) in [("ours", true), ("theirs", false)] {
            let mock = MockServer::start().await;
            let lease = json!({ "metadata": {}, "spec": { "holderIdentity": holder } });
            let response = ResponseTemplate::new(200).set_body_json(lease);
            Mock::given(method("PATCH")).respond_with(response).mount(&mock).await;
            let lock = lock(&mock, true);
            assert_eq!((lock.renew().await.is_ok(), lock.is_held()), (is_ours, is_ours), "{holder}");
        }
    }

    #[tokio::test]
    async fn a_lock_taken_over_by_another_process_is_not_removed() {
        let theirs = MockServer::start().await;
        let ours = MockServer::start().await;
        for (mock, held) in [(&theirs, false), (&ours, true)] {
            drop(lock(mock, held));
        }
        while ours.received_requests().await.unwrap().is_empty() {
            sleep(Duration::from_millis(10)).await;
        }
        assert!(theirs.received_requests().await.unwrap().is_empty());
    }
}
