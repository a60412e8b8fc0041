//! The layout of a kubebuilder or operator-sdk project.

use std::{
    fs,
    path::{Path, PathBuf},
};

use recoup_clusters::manifests::is_manifest;
use recoup_model::cluster::image::is_image;

use crate::exit::{CliError, Exit};

pub(super) const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// What `make deploy` applies.
pub(super) const DEPLOYMENT: &str = "config/default";
/// What `make install` applies.
pub(super) const CRDS: &str = "config/crd";
pub(super) const SAMPLES: &str = "config/samples";

/// The folders of a project that a check installs.
#[derive(Debug)]
pub(super) struct Project {
    pub installation: PathBuf,
    pub samples: Option<PathBuf>,
}

pub(super) fn is_kustomization(folder: &Path) -> bool {
    KUSTOMIZATIONS.iter().any(|name| folder.join(name).is_file())
}

/// The entries of a directory, sorted by name.
pub(super) fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> =
        fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

pub(super) fn has_manifests(folder: &Path) -> bool {
    entries(folder).iter().any(|file| is_manifest(file))
}

/// The image that `make docker-build` tags by default, if the Makefile names it literally.
pub(super) fn built_image(root: &Path) -> Option<String> {
    let makefile = fs::read_to_string(root.join("Makefile")).ok()?;
    let mut assignments = makefile.lines().filter_map(|line| line.split_once('='));
    let (_, image) = assignments.find(|(name, _)| name.trim_end_matches(['?', ':', ' ']) == "IMG")?;
    is_image(image.trim()).then(|| image.trim().to_owned())
}

impl Project {
    /// Returns `None` if `root` is not a project. `requested` is the kustomization to install, relative to
    /// `root`.
    pub fn find(root: &Path, requested: &str) -> Result<Option<Project>, CliError> {
        let installation = root.join(requested);
        let is_project =
            root.join("PROJECT").is_file() || (root.join("go.mod").is_file() && installation.is_dir());
        if !is_project || is_kustomization(root) || root.join("Chart.yaml").is_file() {
            return Ok(None);
        }
        if !is_kustomization(&installation) {
            let others = entries(&root.join("config")).into_iter().filter(|folder| is_kustomization(folder));
            let others: Vec<String> = others.map(|folder| folder.display().to_string()).collect();
            let mut help =
                "pass the path that installs the operator, followed by the path of its samples".to_owned();
            if !others.is_empty() {
                help += &format!("; there are kustomizations in {}", others.join(", "));
            }
            let message =
                format!("{} is an operator project, but {requested} is not a kustomization", root.display());
            return Err(CliError::new(Exit::Usage, message, help));
        }
        let samples = Some(root.join(SAMPLES)).filter(|folder| has_manifests(folder));
        Ok(Some(Project { installation, samples }))
    }
}
