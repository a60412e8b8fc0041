//! What a provider can do to the nodes' machines without the Kubernetes API.

use std::time::Duration;

use async_trait::async_trait;
use recoup_model::{
    cluster::{configuration::Configuration, observation::Failure},
    record::processors::Processors,
};
use recoup_node::pod_command::{PodCommand, Ran};

use super::client::failure::observer;
use crate::{AuditedWrite, ClusterError, Nodes};

/// The API server's static pod, where kubeadm puts it.
pub const API_SERVER_MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";

#[async_trait]
pub trait Hosts: Nodes + Sync {
    /// Runs a POSIX shell script on a node, and returns its stdout.
    async fn shell(&self, node: &str, script: &str) -> Result<String, ClusterError>;

    /// Runs a command in a pod on that node, and ends it at its time limit.
    async fn run_in_pod(&self, _node: &str, _command: &PodCommand) -> Result<Ran, ClusterError> {
        Ok(Ran::Unsupported)
    }

    /// Puts the workload's image into a node that does not have it, unless its kubelet pulls it.
    async fn load_image(&self, _node: &str) -> Result<(), ClusterError> {
        Ok(())
    }

    /// Copies another image from this machine into a node.
    async fn copy_image(&self, _node: &str, _image: &str) -> Result<(), ClusterError> {
        Ok(())
    }

    /// See [`crate::Cluster::load_image`].
    async fn load_local_image(&self, _nodes: &[&str], _image: &str) -> Result<bool, ClusterError> {
        Ok(false)
    }

    /// Removes the workload's image from a node into which it was put.
    async fn remove_image(&self, _node: &str) {}

    /// Whether this access ends when recoup's objects are removed from the cluster.
    fn needs_objects(&self) -> bool {
        false
    }

    /// The cluster's settings as they are now.
    async fn configuration(&self) -> Result<Configuration, ClusterError>;

    /// See [`crate::Cluster::component_writes`].
    async fn component_writes(&self, _last: Duration) -> Result<Vec<AuditedWrite>, Failure> {
        Err(observer("the API servers keep no audit log that recoup can read"))
    }

    /// See [`crate::Cluster::processors`].
    async fn processors(&self) -> Result<Option<Processors>, ClusterError> {
        Ok(None)
    }
}
