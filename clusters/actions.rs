//! Actions on the nodes and on the objects of a cluster.

use async_trait::async_trait;
use recoup_model::{
    action::{ActionReport, NodeAction},
    actions::{ApiAction, ApiReport},
    cluster::observation::{Failure, FailureClass},
};

use crate::ClusterError;

/// Actions on the nodes of a cluster.
#[async_trait]
pub trait Nodes: Send + Sync {
    /// Carries out one action on one node, without the Kubernetes API.
    ///
    /// # Errors
    /// If the node cannot be reached or the action fails; the message has the command and its output.
    async fn act(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError>;
}

/// Actions on the objects of a cluster's API.
#[async_trait]
pub trait Objects: Send + Sync {
    /// Carries out one action. A request that fails is not repeated, except by an action that waits.
    ///
    /// # Errors
    /// Why the API did not carry it out, in its own words.
    async fn request(&self, action: &ApiAction) -> Result<ApiReport, Failure>;

    /// What the latest action is doing, or what it waits for and why; for people.
    fn activity(&self) -> Option<String> {
        None
    }

    /// The resource of a kind, which is written as for kubectl.
    ///
    /// # Errors
    /// If the cluster has no such kind, or does not say.
    async fn resource_of(&self, kind: &str) -> Result<ResourceName, Failure> {
        Err(Failure::new(FailureClass::Observer, format!("the resource of {kind} is not known")))
    }
}

/// A kind of objects, as roles name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceName {
    /// Its API group; empty for the core group.
    pub group: String,
    /// As in `deployments`.
    pub plural: String,
    /// Whether its objects are in namespaces.
    pub namespaced: bool,
}
