//! The streams that a suite declares, one file for each kind.

mod clean_up;
mod dns;
mod http;
mod lease;
mod on_workers;
mod pods;
mod reconcile;
mod stream;
mod token;
mod write;

use std::sync::Arc;

pub use http::HttpStream;
use recoup_model::{cluster::observation::Failure, streams::Settings};
pub use stream::{DeclaredStream, check_local_inputs};
pub(crate) use stream::{DeclaredStreams, unfit};

use crate::kubernetes::state::KubernetesCluster;

/// Finds what a stream names in the cluster. With `may_be_missing`, a Service need not exist yet.
async fn open(
    settings: Settings<'_>,
    may_be_missing: bool,
    cluster: &KubernetesCluster,
) -> Result<Arc<dyn DeclaredStream>, Failure> {
    Ok(match settings {
        Settings::Http(settings) => Arc::new(HttpStream::open(settings, may_be_missing, cluster).await?),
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
