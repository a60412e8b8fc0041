//! The interfaces through which an experiment puts a cluster under load.

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Failure, FailureClass},
    faults::{LoadStep, LoadVerb},
    record::event::{RouteTime, SlowRequests},
};

use crate::ClusterError;

/// Generates load on a cluster's API servers or ingress controller. Both methods may take longer than a few
/// seconds.
#[async_trait]
pub trait LoadGenerator: Send + Sync {
    /// Creates the objects for a request load in a dedicated namespace, and opens the load's connections.
    async fn load(&self, requested: &LoadSettings) -> Result<Arc<dyn LoadTarget>, ClusterError>;

    /// Sends `count` concurrent requests through the ingress controller, and waits for all responses. The
    /// echo pods delay each response by `takes`.
    ///
    /// # Errors
    /// Fails if the echo pods have no Ingress, or if their request counters cannot be read.
    async fn request_slowly(&self, _count: u32, _takes: Duration) -> Result<SlowRequests, Failure> {
        Err(Failure::new(FailureClass::Observer, "there is no ingress controller"))
    }
}

/// The settings of a request load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadSettings {
    /// The number of persistent connections, distributed round-robin over the API servers' own addresses.
    pub connections: u32,
    /// The size of each object, in bytes.
    pub size: u64,
    /// The number of objects that are created in advance, which the load reads, lists, watches and updates.
    pub objects: u32,
    /// The user that the requests impersonate.
    pub user: Option<String>,
}

impl LoadSettings {
    /// Returns the settings for one connection and the default number of one-byte objects.
    pub fn small() -> LoadSettings {
        LoadSettings { connections: 1, size: 1, objects: 32, user: None }
    }

    /// Returns the settings of a `load` step.
    pub fn of(load: &LoadStep) -> LoadSettings {
        let objects = load.objects.unwrap_or(LoadSettings::small().objects);
        LoadSettings { connections: load.connections, size: load.size.0, objects, user: load.user.clone() }
    }
}

/// Time limit of [`LoadGenerator::load`]. Deleting a namespace takes seconds, or longer if the
/// controller-manager is busy.
pub const LOAD_SETUP_TIMEOUT: Duration = Duration::from_secs(90);

/// One request of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoadRequest {
    /// The zero-based index of the connection to use.
    pub connection: u32,
    /// The API verb.
    pub verb: LoadVerb,
    /// The sequence number of the request within the load.
    pub number: u64,
}

/// Sends the requests of one load, whose objects exist and whose connections are open.
#[async_trait]
pub trait LoadTarget: Send + Sync {
    /// Sends one request and waits for the response. Many calls may be in flight, and any may be cancelled.
    ///
    /// # Errors
    /// Returns the failure of the request. Its class is `Observer` if the request was never sent.
    async fn send(&self, request: LoadRequest) -> Result<(), Failure>;

    /// The number of objects that loads have created and not deleted.
    async fn left(&self) -> Result<u64, Failure>;

    /// Returns the interface for creating Services in the load's namespace, or `None` if that is not
    /// supported.
    fn services(&self) -> Option<&dyn ServiceTarget> {
        None
    }
}

/// Creates and deletes numbered Services.
#[async_trait]
pub trait ServiceTarget: Send + Sync {
    /// Creates Services concurrently, each with this number of endpoints. The endpoints are either one echo
    /// pod or several addresses without pods.
    async fn create(&self, numbers: Range<u32>, endpoints: u32) -> Result<(), ClusterError>;

    /// Deletes Services concurrently, and ignores those that do not exist.
    async fn remove(&self, _numbers: Range<u32>) -> Result<(), ClusterError> {
        Ok(())
    }

    /// Does the unmeasured preparation for [`ServiceTarget::time`] with these numbers.
    async fn prepare(&self, _numbers: Range<u32>) -> Result<(), ClusterError> {
        Ok(())
    }

    /// Creates another Service backed by a pod, and measures how long each node takes to get a response from
    /// it, up to `limit`. Skips nodes that cannot reach the pod directly either.
    async fn time(&self, number: u32, limit: Duration) -> Result<BTreeMap<String, RouteTime>, ClusterError>;

    /// Repeats the requests to a Service that [`ServiceTarget::time`] created, and returns the nodes that get
    /// no response within `limit`.
    async fn unanswered(&self, _number: u32, _limit: Duration) -> Result<Vec<String>, ClusterError> {
        Ok(Vec::new())
    }

    /// How long after the first change older connections may still be closed because of that change.
    fn draining(&self) -> Duration {
        Duration::ZERO
    }
}
