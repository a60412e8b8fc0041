//! The image of recoup's pods, and how recoup's binary gets onto the nodes.

use std::sync::Arc;

use recoup_model::remedy::Remedy;
use recoup_node::WORKLOAD_PROGRAM;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    delivery::Payload,
    names::{Manifest, core, metadata},
};
use crate::{ClusterError, kubernetes::client::api::Server};

/// The name of recoup's copy of the user's pull secret.
pub const PULL_SECRET: &str = "image-pull";

/// The image of the echo pods, the sender pods and the node agents.
#[derive(Clone)]
pub struct Image {
    pub name: String,
    pub origin: Origin,
}

/// Where the nodes get recoup's binary from.
#[derive(Clone)]
pub enum Origin {
    /// recoup loads its image into the nodes.
    Loaded,
    /// The nodes pull recoup's image, optionally with a Secret of this `type` and `data`.
    Registry(Option<(String, Value)>),
    /// The image is one that the nodes already have, and the binary is in ConfigMaps.
    Delivered(Arc<Payload>),
}

/// The suggested fix if recoup cannot deliver its binary.
pub fn use_a_registry() -> String {
    format!(
        "push the image that `{}` writes to a registry, and pass it with --workload-image",
        Remedy::ImageSave
    )
}

/// The path of the binary in recoup's image. Faults find the process of an echo pod by this name.
pub fn binary_path() -> String {
    format!("/{WORKLOAD_PROGRAM}")
}

impl Image {
    /// An image that recoup has loaded into the nodes.
    pub fn loaded(name: impl Into<String>) -> Image {
        Image { name: name.into(), origin: Origin::Loaded }
    }

    /// Whether recoup delivers its binary through the API.
    pub fn is_delivered(&self) -> bool {
        matches!(self.origin, Origin::Delivered(_))
    }

    /// The executable that a container runs.
    pub fn command(&self) -> String {
        if self.is_delivered() { Payload::command() } else { binary_path() }
    }

    /// The `imagePullPolicy` of a container.
    pub fn pull_policy(&self) -> &'static str {
        if matches!(self.origin, Origin::Loaded) { "Never" } else { "IfNotPresent" }
    }

    /// Adds what the image needs to the spec of a pod with one container.
    pub fn complete(&self, spec: &mut Value) {
        match &self.origin {
            Origin::Loaded | Origin::Registry(None) => {}
            Origin::Registry(Some(_)) => spec["imagePullSecrets"] = json!([{ "name": PULL_SECRET }]),
            Origin::Delivered(payload) => payload.mount_in(spec),
        }
    }

    /// Creates the objects in recoup's namespace that the pods refer to.
    pub async fn provide(&self, lb: &Server, deadline: Instant) -> Result<(), ClusterError> {
        match &self.origin {
            Origin::Loaded | Origin::Registry(None) => Ok(()),
            Origin::Registry(Some((secret_type, data))) => {
                let object = json!({
                    "apiVersion": "v1", "kind": "Secret", "metadata": metadata(PULL_SECRET),
                    "type": secret_type, "data": data,
                });
                Manifest { path: format!("{}/{PULL_SECRET}", core("secrets")), object }
                    .apply(lb, deadline)
                    .await
            }
            Origin::Delivered(payload) => payload.upload(lb, deadline).await,
        }
    }

    /// Adds the alternative to an error that a delivered binary may have caused.
    pub fn explain(&self, error: ClusterError) -> ClusterError {
        if !self.is_delivered() {
            return error;
        }
        error.with_notes(&format!(
            "\n  help: recoup runs its binary from ConfigMaps in the image {}; if the cluster does not allow that, \
             {}",
            self.name, use_a_registry()
        ))
    }
}
