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
    /// Performs one action on one node, without using the Kubernetes API.
    ///
    /// # Errors
    /// Fails if the node is unreachable or the action fails. The message includes the command and its output.
    async fn act(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError>;
}

/// Actions on the objects of a cluster's API.
#[async_trait]
pub trait Objects: Send + Sync {
    /// Performs one action. Failed requests are not retried, except by actions that wait for a condition.
    ///
    /// # Errors
    /// Returns the failure of the request, with the API server's message.
    async fn request(&self, action: &ApiAction) -> Result<ApiReport, Failure>;

    /// Describes for the user what the latest action is doing, or what it is waiting for and why.
    fn activity(&self) -> Option<String> {
        None
    }

    /// Looks up the API resource of a kind, which may be spelled as kubectl accepts it.
    ///
    /// # Errors
    /// Fails if the cluster has no such kind, or if API discovery fails.
    async fn resource_of(&self, kind: &str) -> Result<ResourceName, Failure> {
        Err(Failure::new(FailureClass::Observer, format!("cannot look up the API resource of {kind}")))
    }
}

/// An API resource, as RBAC rules refer to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceName {
    /// The API group. Empty for the core group.
    pub group: String,
    /// The plural name, for example `deployments`.
    pub plural: String,
    /// Whether the resource is namespaced.
    pub namespaced: bool,
}
