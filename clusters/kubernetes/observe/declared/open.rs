//! Validates, opens and tests the declared streams before measurement starts. Each stream receives only the
//! clients that it needs.

use std::{sync::Arc, time::Duration};

use futures::future::try_join_all;
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observation},
    probes::Stream,
    streams::{Settings, StreamSpec, StreamType as _, Streams},
};

use super::{
    cleanup, dns, exec,
    http::{self, HttpStream},
    lease, object, on_workers, pods, reconcile,
    route::{Network, Route},
    stream::DeclaredStream,
    tcp, token, write,
};
use crate::{
    Attempt, ClusterError, Poll,
    kubernetes::{client::failure::unusable, state::KubernetesCluster},
};

/// How long a stream may fail before its first successful response. Routes and DNS records appear within
/// seconds after pods are ready, and a new controller may wait 15 s for its predecessor's Lease to expire;
/// see `LeaseDuration` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.
const FIRST_RESPONSE: Duration = Duration::from_secs(20);
/// How long a stream's requests may be rejected before its first success. Waiting rarely fixes a rejection.
const REJECTED: Duration = Duration::from_secs(5);

/// Creates a stream, and resolves the objects that it refers to.
async fn open(spec: &StreamSpec, cluster: &KubernetesCluster) -> Result<Arc<dyn DeclaredStream>, Failure> {
    let api = &cluster.api;
    let may_be_missing = spec.fails_at_first;
    let network = Network { api, nodes: &cluster.fingerprint.nodes, sender_pods: &cluster.sender_pod };
    Ok(match spec.settings().ok_or_else(|| unusable("the stream has no type"))? {
        Settings::Http(settings) => Arc::new(HttpStream::open(settings, may_be_missing, network).await?),
        Settings::Grpc(settings) => Arc::new(HttpStream::of_grpc(settings, may_be_missing, network).await?),
        Settings::Tcp(settings) => {
            let route = Route::open(&settings.destination(), may_be_missing, network).await?;
            Arc::new(tcp::TcpExchangeStream::new(settings, route))
        }
        Settings::Exec(settings) => Arc::new(
            exec::ExecStream::open(settings, spec.rate().outage_threshold(), api, cluster.hosts.clone())
                .await?,
        ),
        Settings::ObjectState(settings) => {
            Arc::new(object::ObjectStream::open(settings, may_be_missing, api).await?)
        }
        Settings::Write(settings) => Arc::new(write::DryRun::open(settings, api).await?),
        Settings::Token(settings) => Arc::new(token::TokenStream::open(settings, api).await?),
        Settings::OnWorkers(what) => {
            cluster
                .placed()
                .ok_or_else(|| unusable("the stream needs recoup's echo pods, which are not deployed"))?;
            Arc::new(on_workers::NewObjects::open(*what, cluster.schedule_pod(), network))
        }
        Settings::CleanUp(what) => Arc::new(cleanup::DeletionStream::open(*what, api)),
        Settings::Dns(settings) => Arc::new(dns::DnsStream::open(settings, network).await?),
        Settings::Lease(settings) => Arc::new(lease::LeaseStream::open(settings, api).await?),
        Settings::ReadyPods(settings) => Arc::new(pods::ReadyPodsStream::open(settings, api).await?),
        Settings::Reconcile(settings) => Arc::new(reconcile::ReconcileStream::open(settings, api).await?),
    })
}

/// Checks the environment variables and the local files that streams need.
///
/// # Errors
/// For the first stream whose variable or file is missing or invalid.
pub fn check_local_inputs(declared: &Streams) -> Result<(), ClusterError> {
    declared.iter().try_for_each(|(name, stream)| {
        let checked = stream.request().as_ref().map_or(Ok(()), http::check_local_inputs);
        checked.map_err(|failure| ClusterError::Stream { name: name.clone(), why: failure.message })
    })
}

/// Rejects `exec` streams that the user has not allowed. Call this for clusters that recoup did not create.
pub(crate) fn check_consent(declared: &Streams) -> Result<(), ClusterError> {
    declared.iter().try_for_each(|(name, stream)| {
        let Some(exec) = stream.exec.as_ref().filter(|exec| !exec.is_allowed) else { return Ok(()) };
        let why = format!(
            "recoup did not create this cluster, so it needs --allow-programs or RECOUP_ALLOW_PROGRAMS=1 \
             to {}",
            exec.describe()
        );
        Err(ClusterError::Stream { name: name.clone(), why })
    })
}

/// Retries `once` until it succeeds. After a timeout, the error explains why the stream `name` does not work.
async fn retry_until_working<T, F: Future<Output = Result<T, Failure>>>(
    name: &str,
    doing: &str,
    once: impl Fn(u64) -> F,
) -> Result<T, ClusterError> {
    let poll = Poll::new(Duration::from_millis(250), FIRST_RESPONSE);
    let mut numbers = 0..;
    let is_final = |failure: &Failure| failure.class == FailureClass::Rejected && poll.elapsed() >= REJECTED;
    let found = poll.retry(|| once(numbers.next().unwrap_or_default()), is_final).await;
    found.map_err(|failure| ClusterError::Stream {
        name: name.to_owned(),
        why: format!("{doing}: {}", failure.message),
    })
}

impl KubernetesCluster {
    /// See [`crate::Fixtures::declare`].
    pub async fn open_streams(&self, declared: &Streams, streams: &[Stream]) -> Result<(), ClusterError> {
        if !self.own {
            check_consent(declared)?;
        }
        try_join_all(declared.iter().map(|(name, spec)| async move {
            let Some(kind) = spec.kind() else { return Ok(()) };
            let doing = kind.describe();
            self.observer.declared.insert(name, retry_until_working(name, &doing, |_| open(spec, self)).await?);
            if spec.fails_at_first {
                return Ok(());
            }
            let is_own = |stream: &&Stream| matches!(&stream.observation, Observation::Declared { name: of, .. } if of == name);
            let tries = streams.iter().filter(is_own).map(|stream| {
                let timeout = stream.rate.timeout.0.min(FIRST_RESPONSE);
                retry_until_working(&stream.name, &doing, move |number| self.attempt(&stream.observation, Attempt { number, timeout }))
            });
            try_join_all(tries.collect::<Vec<_>>()).await.map(drop)
        }).collect::<Vec<_>>())
        .await
        .map(drop)
    }
}
