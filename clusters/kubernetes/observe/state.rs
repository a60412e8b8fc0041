//! What streams keep between their attempts.

use super::{declared::stream::DeclaredStreams, kept_watch::KeptWatches, substitutes::Substitutes};

/// The state of a cluster's streams.
#[derive(Default)]
pub struct ObserverState {
    /// The endpoint and the slot of the last acknowledged write.
    pub last_write: std::sync::Mutex<Option<(recoup_model::cluster::observation::Endpoint, u64)>>,
    pub(crate) declared: DeclaredStreams,
    /// For `recoup observe`: the user's namespace, which it reads and writes as a guest. Experiments use the objects of
    /// their fixture.
    pub guest_of: Option<String>,
    /// None unless nodes may be replaced while recoup's workload is observed.
    pub substitutes: Option<Substitutes>,
    pub(super) watches: KeptWatches,
    /// The watches of objects, from their first use on.
    pub object_watches: std::sync::OnceLock<std::sync::Arc<crate::kubernetes::watches::Watches>>,
}
