//! recoup's image supports one CPU architecture. This module finds nodes with a different architecture, and
//! suggests a fix.

use k8s_openapi::api::core::v1::Node;
use recoup_model::remedy::Remedy;

use crate::{agent, kubernetes::objects::states::label};

/// The label with a node's architecture, which its kubelet sets.
pub const LABEL: &str = "kubernetes.io/arch";

/// A node's architecture, for example `arm64`.
pub fn of(node: &Node) -> Option<&str> {
    label(&node.metadata, LABEL)
}

/// A node's architecture, if it differs from the architecture of recoup's image.
pub fn foreign(node: &Node) -> Option<&str> {
    of(node).filter(|found| *found != agent::architecture())
}

/// Explains how to build an image for nodes with a [`foreign`] architecture. The user may already have such
/// an image, because recoup cannot inspect a registry.
pub fn advise(foreign: &str) -> String {
    let uname_architecture = agent::uname_architecture(foreign);
    format!(
        "`{}` writes an image for {}. For {foreign}, set {} to the recoup-node binary from the release \
         archive recoup-{uname_architecture}-linux.tar.gz, save the image again, and push it under a new tag \
         (docs/reference/clusters.md)",
        Remedy::ImageSave,
        agent::architecture(),
        agent::OVERRIDE
    )
}
