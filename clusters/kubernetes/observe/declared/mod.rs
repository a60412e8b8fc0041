//! The streams that a suite declares, one file for each kind.

mod dns;
mod http;
mod lease;
mod pods;
mod reconcile;
mod stream;

use std::sync::Arc;

pub use http::HttpStream;
use recoup_model::{cluster::observation::Failure, streams::Settings};
pub use stream::{DeclaredStream, check_local_inputs};
pub(crate) use stream::{DeclaredStreams, unfit};

use crate::kubernetes::state::KubernetesCluster;

/// Finds what a stream names in the cluster.
async fn open(
    settings: Settings<'_>,
    cluster: &KubernetesCluster,
) -> Result<Arc<dyn DeclaredStream>, Failure> {
    Ok(match settings {
        Settings::Http(settings) => Arc::new(HttpStream::open(settings, cluster).await?),
        Settings::Dns(settings) => Arc::new(dns::Lookups::open(settings, cluster).await?),
        Settings::Lease(settings) => Arc::new(lease::Holder::open(settings, cluster).await?),
        Settings::ReadyPods(settings) => Arc::new(pods::Count::open(settings, cluster).await?),
        Settings::Reconcile(settings) => Arc::new(reconcile::RoundTrip::open(settings, cluster).await?),
    })
}
