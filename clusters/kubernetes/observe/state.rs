//! The state that streams keep between attempts.

use super::{
    declared::stream::DeclaredStreams, long_lived_watch::LongLivedWatches, substitutes::Substitutes,
};

/// The state of a cluster's streams.
#[derive(Default)]
pub struct ObserverState {
    /// The endpoint and the slot of the last acknowledged write.
    pub last_write: std::sync::Mutex<Option<(recoup_model::cluster::observation::Endpoint, u64)>>,
    pub(crate) declared: DeclaredStreams,
    /// The user's namespace in which `recoup observe` reads and writes; this mode is called *guest*. `None`
    /// in experiments, which use the objects of their fixture.
    pub guest_of: Option<String>,
    /// The substitutes for the sender pods of removed nodes. Set only if nodes may be replaced while the echo
    /// pods are observed.
    pub substitutes: Option<Substitutes>,
    pub(super) watches: LongLivedWatches,
    /// The probes for the functions that the current experiment tests.
    pub(super) functions: std::sync::RwLock<Option<std::sync::Arc<super::functions::FunctionProbes>>>,
    /// How the streams of functions ended in earlier experiments.
    pub(super) outcomes: super::functions::Outcomes,
    /// How many ready pods each workload had when the run first saw it.
    pub(super) first_seen: super::functions::FirstSeen,
    /// The inventory as the inspection has read it, until it is taken.
    pub inspected: tokio::sync::Mutex<Option<recoup_model::cluster::inventory::Inventory>>,
    /// The watches of objects, which are created on first use.
    pub object_watches: std::sync::OnceLock<std::sync::Arc<crate::kubernetes::watches::Watches>>,
}
