//! recoup's image runs on one processor architecture. Finds the nodes of another one, and says what to do about them.

use k8s_openapi::api::core::v1::Node;
use recoup_model::remedy::Remedy;

use crate::{agent, kubernetes::objects::states::label};

/// The label with a node's architecture, which its kubelet sets.
pub const LABEL: &str = "kubernetes.io/arch";

/// A node's architecture, as in `arm64`.
pub fn of(node: &Node) -> Option<&str> {
    label(&node.metadata, LABEL)
}

/// The same, if recoup's image is for another one.
pub fn foreign(node: &Node) -> Option<&str> {
    of(node).filter(|found| *found != agent::architecture())
}

/// How to get an image for nodes of a [`foreign`] architecture. The user may have one already: recoup cannot look into
/// a registry.
pub fn advise(foreign: &str) -> String {
    let machine = agent::machine(foreign);
    format!(
        "`{}` writes an image for {}. For {foreign}, set {} to the program recoup-node of the release archive \
         recoup-{machine}-linux.tar.gz, save the image again, and push it under a new tag (docs/guides/disrupt.md)",
        Remedy::ImageSave,
        agent::architecture(),
        agent::OVERRIDE
    )
}
