//! Rewrites the image references in a plan's setup, and decides which nodes need each image.

use serde_json::{Value, json};

use super::Plan;
use crate::{
    cluster::{
        image::{ImageUse, is_named, is_same, visit_images},
        json::{items, text},
    },
    faults::Step,
    suite::SetupStep,
};

/// A step that contains one of these words may let pods run on control plane nodes.
const OPENING_WORDS: [&str; 3] = ["tolerations", "nodeName", "taints"];

/// The nodes onto which recoup loads an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImageNodes {
    /// Every node.
    All,
    /// The nodes without the control plane taint.
    Untainted,
}

impl Plan {
    /// Applies the `replaceImage` steps to the loaded manifests.
    pub fn replace_images(&mut self) {
        let mut replacements = Vec::new();
        for step in &self.setup {
            if let SetupStep::ReplaceImage(replacement) = step {
                replacements.push(replacement.clone());
            }
        }
        self.visit_images(&mut |mut used| {
            if let Some(replacement) =
                replacements.iter().find(|replacement| is_named(&used.image, &replacement.name))
            {
                used.set("image", &replacement.with);
            }
        });
    }

    /// Sets `imagePullPolicy: IfNotPresent` where a kubelet would otherwise pull an image that the setup
    /// loads.
    pub fn prefer_loaded_images(&mut self) {
        let mut loaded = Vec::new();
        for step in &self.setup {
            if let SetupStep::LoadImage(image) = step {
                loaded.push(image.clone());
            }
        }
        self.visit_images(&mut |mut used| {
            if used.is_always_pulled() && loaded.iter().any(|image| is_same(image, &used.image)) {
                used.set("imagePullPolicy", "IfNotPresent");
            }
        });
    }

    /// Visits the images in the setup. Steps are excluded, because they may be testing an image pull.
    fn visit_images(&mut self, visit: &mut dyn FnMut(ImageUse<'_>)) {
        for apply in self.setup.iter_mut().filter_map(SetupStep::applied_mut) {
            for manifest in apply.loaded.iter_mut().flatten().chain(&mut apply.objects) {
                visit_images(manifest, visit);
            }
        }
    }
    /// The nodes that need `image`. Control plane nodes are excluded only if the manifests show every use of
    /// the image, and none of those pods can run there.
    pub fn nodes_for_image(&self, image: &str) -> ImageNodes {
        if self.steps.iter().any(may_open_control_planes) {
            return ImageNodes::All;
        }
        let mut manifests = Vec::new();
        for apply in self.setup.iter().filter_map(SetupStep::applied) {
            if apply.helm.is_some() && apply.previewed.is_empty() {
                return ImageNodes::All;
            }
            manifests.extend(apply.manifests());
        }
        // A manifest may refer to the image with or without its registry.
        let name = image.rsplit('/').next().unwrap_or(image);
        let users: Vec<&Value> =
            manifests.iter().copied().filter(|manifest| mentions(manifest, name) > 0).collect();
        let is_confined = !users.is_empty()
            && users.iter().all(|manifest| runs_only_on_untainted_nodes(manifest, name))
            && !manifests.into_iter().any(allows_daemon_sets);
        if is_confined { ImageNodes::Untainted } else { ImageNodes::All }
    }
}

fn mentions(value: &Value, word: &str) -> usize {
    value.to_string().matches(word).count()
}

fn may_open_control_planes(step: &Step) -> bool {
    matches!(step, Step::Apply(_)) || OPENING_WORDS.iter().any(|word| mentions(&json!(step), word) > 0)
}

/// Whether the manifest's pods stay off control plane nodes. Returns false if the image appears anywhere
/// other than in a container's `image`, for example in an operator's argument.
fn runs_only_on_untainted_nodes(manifest: &Value, image: &str) -> bool {
    let pod =
        if manifest["kind"] == "Pod" { &manifest["spec"] } else { &manifest["spec"]["template"]["spec"] };
    let containers = items(&pod["containers"]).chain(items(&pod["initContainers"]));
    let uses: usize = containers.map(|container| mentions(&container["image"], image)).sum();
    let mut tolerated = items(&pod["tolerations"]).map(|toleration| text(&toleration["key"]));
    uses == mentions(manifest, image)
        && pod["nodeName"].is_null()
        && !tolerated.any(|key| key.is_empty() || key.starts_with("node-role.kubernetes.io/"))
}

/// Whether the manifest grants access to DaemonSets, with which an operator could run its image on every
/// node.
fn allows_daemon_sets(manifest: &Value) -> bool {
    let mut resources = items(&manifest["rules"]).flat_map(|rule| items(&rule["resources"]));
    resources.any(|resource| resource == "daemonsets" || resource == "*")
        || ["cluster-admin", "admin", "edit"].contains(&text(&manifest["roleRef"]["name"]))
}
