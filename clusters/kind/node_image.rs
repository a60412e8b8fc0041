//! Chooses the node image of a new cluster.

use std::collections::HashMap;

use bollard::query_parameters::ListImagesOptionsBuilder;
use recoup_model::{
    remedy::{Remedy, RunOn},
    yaml,
};
use serde::Deserialize;

use super::{
    command::parse_release,
    docker::{Docker, failed},
};
use crate::{ClusterError, ClusterRequest, kubernetes::objects::states::parse_minor};

const VERSIONS: &str = include_str!("../versions.yaml");

const IMAGE_VARIABLE: &str = "KIND_NODE_IMAGE";

/// clusters/versions.yaml, without the kind release that `scripts/setup` downloads.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Versions {
    /// The version that recoup recommends if the host has no node image.
    pub default: String,
    /// All supported versions, oldest first.
    pub versions: Vec<Version>,
}

/// A supported Kubernetes version and its node image.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Version {
    /// The minor version, for example `1.33`.
    pub kubernetes: String,
    /// The node image's name and tag.
    pub image: String,
    /// The node image's digest.
    pub digest: String,
    /// The kind release that the image was built for, for example `v0.33.0`.
    pub kind: String,
}

impl Version {
    /// Returns the image reference with tag and digest. A tag alone may be rebuilt for another kind release.
    pub fn pinned(&self) -> String {
        format!("{}@{}", self.image, self.digest)
    }
}

impl Versions {
    /// Parses the embedded version list.
    pub fn load() -> Result<Versions, ClusterError> {
        yaml::parse("clusters/versions.yaml", VERSIONS).map_err(|error| ClusterError::Missing {
            missing: error.to_string(),
            remedy: "build recoup from an unchanged source tree".to_owned(),
        })
    }

    /// Looks up a version, written as `1.33` or `v1.33`.
    pub fn named(&self, name: &str) -> Result<&Version, ClusterError> {
        let requested = name.strip_prefix('v').unwrap_or(name);
        self.versions.iter().find(|version| version.kubernetes == requested).ok_or_else(|| {
            let known: Vec<&str> = self.versions.iter().map(|version| version.kubernetes.as_str()).collect();
            ClusterError::Missing {
                missing: format!("recoup has no default node image for Kubernetes version {name:?}"),
                remedy: format!(
                    "choose one of {}, or specify a node image: `{}`",
                    known.join(", "),
                    Remedy::Run(RunOn::Image("IMAGE".to_owned()))
                ),
            }
        })
    }
}

/// A node image, and why it was chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectedImage {
    /// The image reference, as `kind create cluster --image` accepts it.
    pub image: String,
    /// The reason for the choice, as shown to the user, such as `--image`.
    pub because: String,
    /// Whether the image is available locally. If not, the user specified it, and kind may pull it.
    pub local: bool,
}

/// Chooses the node image of a new cluster. The first of these sources applies:
///
/// 1. `--image`, then `--kubernetes`.
/// 2. The kind configuration, if it has an image for every node.
/// 3. `KIND_NODE_IMAGE`.
/// 4. The newest local image from versions.yaml that this version of `kind` supports.
///
/// Only images from the first two sources may be pulled from a registry.
///
/// # Errors
/// Returns [`ClusterError::Missing`] if there is no image, the version is unknown, or the image needs a newer
/// kind.
pub async fn choose(
    docker: &Docker,
    kind: &str,
    requested: &ClusterRequest,
) -> Result<SelectedImage, ClusterError> {
    let configured: Option<Vec<&str>> = configured(requested).into_iter().collect();
    let choice = match (find_named(docker, requested).await?, configured.as_deref()) {
        (Some(choice), _) => choice,
        (None, Some([image, ..])) => {
            let local = docker.has_image(image).await?;
            let because = "from the kind configuration".to_owned();
            SelectedImage { image: (*image).to_owned(), because, local }
        }
        (None, _) => find_default(docker, kind).await?,
    };
    choice.of_nodes(requested).iter().try_for_each(|image| check_kind(kind, image))?;
    Ok(choice)
}

/// Returns each node's image from the kind configuration. `--image` and `--kubernetes` override all of them,
/// as kind's own `--image` does.
pub fn configured(requested: &ClusterRequest) -> Vec<Option<&str>> {
    let is_named = requested.image.is_some() || requested.version.is_some();
    match requested.profile.kind_config.as_ref().filter(|_| !is_named) {
        Some(config) => {
            config.nodes.iter().map(|node| node.image.as_deref().filter(|image| !image.is_empty())).collect()
        }
        None => vec![None; requested.profile.nodes.len()],
    }
}

impl SelectedImage {
    /// Returns the image of each node: the one from the kind configuration, or else the selected image.
    pub fn of_nodes(&self, requested: &ClusterRequest) -> Vec<String> {
        configured(requested).into_iter().map(|own| own.unwrap_or(&self.image).to_owned()).collect()
    }
}

/// Returns the image that `--image` or `--kubernetes` selects, if either is given.
///
/// # Errors
/// [`ClusterError::Missing`] if versions.yaml does not have that version.
pub async fn find_named(
    docker: &Docker,
    requested: &ClusterRequest,
) -> Result<Option<SelectedImage>, ClusterError> {
    if let Some(image) = &requested.image {
        let local = docker.has_image(image).await?;
        return Ok(Some(SelectedImage { image: image.clone(), because: "--image".to_owned(), local }));
    }
    let Some(name) = &requested.version else { return Ok(None) };
    let versions = Versions::load()?;
    let version = versions.named(name)?;
    let because = format!("Kubernetes {}", version.kubernetes);
    Ok(Some(match find_local(docker, version).await? {
        Some(image) => SelectedImage { image, because, local: true },
        None => SelectedImage { image: version.pinned(), because, local: false },
    }))
}

/// Chooses the image if neither an option nor the kind configuration specifies one.
async fn find_default(docker: &Docker, kind: &str) -> Result<SelectedImage, ClusterError> {
    if let Some(image) = std::env::var(IMAGE_VARIABLE).ok().filter(|image| !image.is_empty()) {
        if docker.has_image(&image).await? {
            return Ok(SelectedImage { image, because: IMAGE_VARIABLE.to_owned(), local: true });
        }
        return Err(ClusterError::Missing {
            missing: format!("node image {image} ({IMAGE_VARIABLE}) is not available locally"),
            remedy: format!("`docker pull {image}`, or correct {IMAGE_VARIABLE}"),
        });
    }
    let versions = Versions::load()?;
    let mut too_new = None;
    for version in versions.versions.iter().rev() {
        if let Some(image) = find_local(docker, version).await? {
            if let Err(error) = check_kind(kind, &image) {
                too_new = too_new.or(Some(error));
                continue;
            }
            let because = format!("the newest supported local image, Kubernetes {}", version.kubernetes);
            return Ok(SelectedImage { image, because, local: true });
        }
    }
    if let Some(error) = too_new {
        return Err(error);
    }
    let default = versions.named(&versions.default)?;
    let mut remedy = format!(
        "run `docker pull {}` (needs kind {} or newer), let kind pull it (`{}`), or specify an image with `{}`",
        default.pinned(),
        default.kind,
        Remedy::Run(RunOn::Kubernetes(default.kubernetes.clone())),
        Remedy::Run(RunOn::Image("IMAGE".to_owned()))
    );
    let others = docker.node_images().await?;
    if !others.is_empty() {
        remedy.push_str(&format!(" or {IMAGE_VARIABLE} (local images: {})", others.join(", ")));
    }
    Err(ClusterError::Missing {
        missing: "no node image of a supported Kubernetes version is available locally".to_owned(),
        remedy,
    })
}

/// Rejects a kind version that cannot create a cluster from this image. Kubernetes 1.36 and newer need a
/// kubeadm configuration that only kind 0.32 and newer write. An image whose tag is not a version is always
/// accepted.
fn check_kind(kind: &str, image: &str) -> Result<(), ClusterError> {
    let name = image.split('@').next().unwrap_or_default();
    let minor = name.rsplit_once(":v").map_or(0, |(_, version)| parse_minor(version));
    if minor < 36 || parse_release(kind).is_none_or(|release| release >= (0, 32)) {
        return Ok(());
    }
    Err(ClusterError::Missing {
        missing: format!("kind {kind} cannot create Kubernetes 1.{minor}"),
        remedy: "install kind 0.32 or newer (https://kind.sigs.k8s.io)".to_owned(),
    })
}

/// Finds the version's image locally: by digest, or by tag alone if it was loaded from an archive.
pub async fn find_local(docker: &Docker, version: &Version) -> Result<Option<String>, ClusterError> {
    for name in [version.pinned(), version.image.clone()] {
        if docker.has_image(&name).await? {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

impl Docker {
    async fn node_images(&self) -> Result<Vec<String>, ClusterError> {
        let filters = HashMap::from([("reference".to_owned(), vec!["kindest/node".to_owned()])]);
        let options = ListImagesOptionsBuilder::default().filters(&filters).build();
        let images = self.engine.list_images(Some(options)).await.map_err(failed("list node images"))?;
        let mut names: Vec<String> = images.into_iter().flat_map(|image| image.repo_tags).collect();
        names.sort();
        Ok(names)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_keeps_its_own_image_unless_an_option_names_one() {
        let config =
            crate::kind_config::KindConfig::example("nodes: [{role: worker, image: own}, {}]").unwrap();
        let requested = ClusterRequest::of(crate::Profile::of_kind_config("./kind.yaml", config), None);
        let choice = SelectedImage { image: "chosen".into(), because: String::new(), local: true };
        assert_eq!(choice.of_nodes(&requested), ["chosen", "own"]);
        assert_eq!(
            choice.of_nodes(&ClusterRequest { version: Some("1.34".into()), ..requested }),
            ["chosen"; 2]
        );
    }

    #[test]
    fn an_old_kind_is_rejected_only_for_images_that_need_a_newer_one() {
        let new = "kindest/node:v1.36.4@sha256:0123";
        let error = check_kind("v0.27.0", new).expect_err("kubeadm would fail").to_string();
        assert!(error.contains("kind v0.27.0 cannot create Kubernetes 1.36: install kind 0.32"), "{error}");
        assert!(check_kind("v0.31.0", "localhost:5000/node:v1.37.0").is_err());
        for (kind, image) in [
            ("v0.27.0", "kindest/node:v1.35.8"),
            ("v0.32.0", new),
            ("v1.0.0", new),
            ("unknown", new),
            ("v0.27.0", "mine"),
            ("v0.27.0", "localhost:5000/node:latest"),
        ] {
            assert!(check_kind(kind, image).is_ok(), "{kind} {image}");
        }
    }

    #[test]
    fn predictions_without_a_cluster_are_those_of_the_default_version() {
        let versions = Versions::load().expect("versions.yaml is right");
        assert_eq!(versions.default, format!("1.{}", recoup_model::plan::predict::DEFAULT_MINOR));
    }

    #[test]
    fn the_list_of_versions_is_complete() {
        let versions = Versions::load().expect("versions.yaml is right");
        let names: Vec<&str> = versions.versions.iter().map(|version| version.kubernetes.as_str()).collect();
        assert_eq!(names, ["1.33", "1.34", "1.35", "1.36", "1.37"]);
        assert!(versions.named(&versions.default).is_ok(), "the default is one of them");
        assert_eq!(versions.named("v1.34").expect("known"), versions.named("1.34").expect("known"));
        let error = versions.named("1.20").expect_err("not in the list").to_string();
        assert!(error.contains("1.33, 1.34"), "{error}");
        for version in &versions.versions {
            let tag = format!("kindest/node:v{}.", version.kubernetes);
            assert!(version.image.starts_with(&tag), "{} is not of {}", version.image, version.kubernetes);
            let digest = version.digest.strip_prefix("sha256:").expect("a digest");
            assert!(digest.len() == 64 && digest.chars().all(|c| c.is_ascii_hexdigit()), "{digest}");
        }
    }
}
