//! Errors from validating manifests and building injections.

use std::error::Error;

use crate::{action::Process, actions::Release, cluster::objects::ObjectRef};

/// A document is not a manifest that recoup can apply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// The manifest has `generateName` instead of `name`.
    #[error("`generateName` is not supported, because recoup must know which object to delete: use `name`")]
    GenerateName,
    /// This required field is missing or empty.
    #[error("this is not a Kubernetes manifest: it has no `{0}`")]
    MissingField(&'static str),
    /// This kind, API group, namespace or object name is invalid.
    #[error("{0:?} is not a valid name")]
    InvalidName(String),
}

/// A step cannot be injected, because its target is missing or cannot be changed safely.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum InjectionError {
    #[error("recoup did not read the API objects that the step needs")]
    MissingReads,
    #[error("{0} does not exist")]
    NotFound(ObjectRef),
    #[error("{object} is already {state}, so the step would change nothing")]
    Unchanged { object: ObjectRef, state: String },
    #[error("{object}: recoup does not delete a {kind}, because its contents cannot be restored")]
    IrreversibleDeletion { object: ObjectRef, kind: String },
    #[error("{0} has a controller, which would replace it: use `killPods`")]
    ControlledPod(ObjectRef),

    #[error(
        "{object}: the cluster does not have this kind in {api_version:?}; apply its \
         CustomResourceDefinition, too"
    )]
    UnknownKind { object: ObjectRef, api_version: String },
    #[error("{0} has two manifests that differ; remove one")]
    ConflictingManifests(ObjectRef),
    #[error("all objects exist already, so the step would change nothing")]
    AlreadyApplied,
    #[error(
        "{0} exists and differs from its manifest, and recoup does not overwrite objects: delete the \
         object, remove its manifest, or change it with a `patch` step"
    )]
    DiffersFromManifest(ObjectRef),
    #[error(
        "{release} exists, and recoup does not modify it (choose another `release`, or remove the chart)"
    )]
    ReleaseExists { release: Release, source: Box<InjectionError> },
    /// Helm's dry run failed with this output.
    #[error("{output}")]
    HelmRejected { output: String },

    #[error("{process} is not running on {node}")]
    ProcessNotRunning { process: Process, node: String },
    #[error("{node} has no peer that matches `peers`")]
    NoPeers { node: String },
    #[error("the zones {first} and {second} must both have nodes")]
    EmptyZone { first: String, second: String },
    #[error("{node} has no ready echo pod")]
    NoCanaryPod { node: String },
    #[error("{selection}: no pod is ready")]
    NoReadyPod { selection: String },
    #[error("{node} has no pod to evict")]
    NothingToEvict { node: String },
    #[error("the pod {pod} has no IP address")]
    NoPodIp { pod: String },
    #[error("the pods of {0} use `hostNetwork`, so the delay would affect their entire nodes")]
    HostNetwork(ObjectRef),
    #[error("a pod of the cloned Deployment stopped running")]
    CloneStopped,

    #[error("the step needs the vendor's driver: pass it with --driver")]
    MissingDriver,
    #[error("the kube-proxy ConfigMap has no config.conf")]
    MissingProxyConfig,
    #[error("the kube-proxy DaemonSet does not read its configuration from the kube-proxy ConfigMap")]
    UnusedProxyConfig,
}

impl InjectionError {
    /// The message followed by the messages of all sources, separated by colons.
    pub fn full_message(&self) -> String {
        let mut message = self.to_string();
        let mut next = self.source();
        while let Some(source) = next {
            message += &format!(": {source}");
            next = source.source();
        }
        message
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_full_message_has_the_source_once() {
        let release = Release { namespace: "shop".to_owned(), name: "web".to_owned() };
        let source = Box::new(InjectionError::NotFound(ObjectRef::namespaced("shop", "Secret", "key")));
        let message = InjectionError::ReleaseExists { release, source }.full_message();
        assert!(message.starts_with("the release shop/web exists"), "{message}");
        assert_eq!(message.matches("shop/Secret/key does not exist").count(), 1, "{message}");
    }
}
