//! Direct access to the nodes' hosts, which bypasses the Kubernetes API.

use std::time::Duration;

use async_trait::async_trait;
use recoup_model::{
    cluster::{configuration::Configuration, observation::Failure},
    record::processors::Processors,
};
use recoup_node::pod_command::{ExecResult, PodCommand};

use super::client::failure::observer;
use crate::{AuditedWrite, ClusterError, Nodes};

/// The path of the API server's static pod manifest in a kubeadm cluster.
pub const API_SERVER_MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";

#[async_trait]
pub trait Hosts: Nodes + Sync {
    /// Runs a POSIX shell script on a node, and returns its stdout.
    async fn shell(&self, node: &str, script: &str) -> Result<String, ClusterError>;

    /// Runs a command in a pod on the given node, and kills the command when its timeout expires.
    async fn run_in_pod(&self, _node: &str, _command: &PodCommand) -> Result<ExecResult, ClusterError> {
        Ok(ExecResult::Unsupported)
    }

    /// Loads the image of the echo pods into a node that lacks it. Does nothing if the kubelet pulls the
    /// image.
    async fn load_image(&self, _node: &str) -> Result<(), ClusterError> {
        Ok(())
    }

    /// Copies an image from the local host into a node.
    async fn copy_image(&self, _node: &str, _image: &str) -> Result<(), ClusterError> {
        Ok(())
    }

    /// See [`crate::Fixtures::load_image`].
    async fn load_local_image(&self, _nodes: &[&str], _image: &str) -> Result<bool, ClusterError> {
        Ok(false)
    }

    /// Removes the image that [`load_image`](Self::load_image) loaded into a node.
    async fn remove_image(&self, _node: &str) {}

    /// Whether access to the hosts stops working when recoup's objects are removed from the cluster.
    fn needs_objects(&self) -> bool {
        false
    }

    /// Whether requests to the hosts go through the API server.
    fn needs_api(&self) -> bool {
        false
    }

    /// Reads the configuration of the API servers' load balancer, if recoup has access to it.
    async fn balancer_file(&self) -> Option<BalancerFile> {
        None
    }

    /// Reads the cluster's current settings.
    async fn configuration(&self) -> Result<Configuration, ClusterError>;

    /// See [`crate::WriteHistory::component_writes`].
    async fn component_writes(&self, _last: Duration) -> Result<Vec<AuditedWrite>, Failure> {
        Err(observer("the API servers keep no audit log that recoup can read"))
    }

    /// See [`crate::Observer::processors`].
    async fn processors(&self) -> Result<Option<Processors>, ClusterError> {
        Ok(None)
    }
}

/// The configuration file of HAProxy or Envoy.
pub struct BalancerFile {
    /// The path, and the container that has the file.
    pub place: String,
    pub text: String,
}
