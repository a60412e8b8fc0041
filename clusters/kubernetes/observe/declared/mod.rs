//! The streams that a suite declares, one file for each kind.

mod clean_up;
mod dns;
mod exec;
mod grpc;
mod http;
mod lease;
mod object;
mod on_workers;
mod pods;
mod reconcile;
mod route;
mod stream;
mod tcp;
mod token;
mod write;

use std::sync::Arc;

pub use http::HttpStream;
use recoup_model::{
    cluster::observation::Failure,
    streams::{Settings, StreamSpec},
};
use route::{Network, Route};
pub use stream::{DeclaredStream, check_local_inputs};
pub(crate) use stream::{DeclaredStreams, check_consent, unfit};

use crate::kubernetes::state::KubernetesCluster;

/// Finds what a stream names in the cluster.
async fn open(spec: &StreamSpec, cluster: &KubernetesCluster) -> Result<Arc<dyn DeclaredStream>, Failure> {
    let (api, may_be_missing) = (&cluster.api, spec.fails_at_first);
    let network = Network { api, nodes: &cluster.fingerprint.nodes, probers: &cluster.prober };
    Ok(match spec.settings().ok_or_else(|| unfit("it has no kind"))? {
        Settings::Http(settings) => Arc::new(HttpStream::open(settings, may_be_missing, network).await?),
        Settings::Grpc(settings) => Arc::new(HttpStream::of_grpc(settings, may_be_missing, network).await?),
        Settings::Tcp(settings) => {
            let route = Route::open(&settings.destination(), may_be_missing, network).await?;
            Arc::new(tcp::Exchanges::new(settings, route))
        }
        Settings::Exec(settings) => Arc::new(
            exec::Commands::open(settings, spec.rate().patience(), api, cluster.hosts.clone()).await?,
        ),
        Settings::ObjectState(settings) => {
            Arc::new(object::Readings::open(settings, may_be_missing, api).await?)
        }
        Settings::Write(settings) => Arc::new(write::DryRun::open(settings, cluster).await?),
        Settings::Token(settings) => Arc::new(token::Reviews::open(settings, cluster).await?),
        Settings::OnWorkers(what) => Arc::new(on_workers::NewObjects::open(*what, cluster)?),
        Settings::CleanUp(what) => Arc::new(clean_up::Deletions::open(*what, cluster)),
        Settings::Dns(settings) => Arc::new(dns::Lookups::open(settings, cluster).await?),
        Settings::Lease(settings) => Arc::new(lease::Holder::open(settings, cluster).await?),
        Settings::ReadyPods(settings) => Arc::new(pods::Count::open(settings, cluster).await?),
        Settings::Reconcile(settings) => Arc::new(reconcile::RoundTrip::open(settings, cluster).await?),
    })
}
