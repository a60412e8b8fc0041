//! The layout of a kubebuilder or operator-sdk project.

use std::{
    fs,
    path::{Path, PathBuf},
};

use recoup_clusters::manifests::{is_manifest, read_file};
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

/// Says how to build the image `operator:dev`. Suggests `make` only if the Makefile has kubebuilder's target.
pub(super) fn build_advice(root: &Path) -> &'static str {
    let makefile = fs::read_to_string(root.join("Makefile")).unwrap_or_default();
    let has_target = makefile
        .lines()
        .any(|line| line.split_once(':').is_some_and(|(target, _)| target.trim_end() == "docker-build"));
    if has_target && ["$(IMG)", "${IMG}"].iter().any(|variable| makefile.contains(variable)) {
        "run `make docker-build IMG=operator:dev`"
    } else {
        "build the operator's image with the tag operator:dev"
    }
}

/// Fails if `root` has no Kubernetes manifests of its own, but its subdirectories can install something.
pub(super) fn reject_repository(root: &Path) -> Result<(), CliError> {
    let is_valid = |file: &PathBuf| fs::read_to_string(file).is_ok_and(|text| text.contains("apiVersion"));
    let own: Vec<PathBuf> = entries(root).into_iter().filter(|file| is_manifest(file)).collect();
    if is_package(root)
        || (!own.is_empty() && own.iter().all(is_valid))
        || own.iter().any(|file| has_pods(file))
    {
        return Ok(());
    }
    let mut found = installations(root, 4);
    found.sort_by_key(|path| (!is_package(path), path.components().count()));
    let found: Vec<String> = found.iter().take(5).map(|path| path.display().to_string()).collect();
    if found.is_empty() {
        return Ok(());
    }
    let message = format!(
        "{} is not a kubebuilder project, a chart, a kustomization or a directory of manifests",
        root.display()
    );
    let help = format!(
        "pass the path that installs the operator, followed by the path of its samples; candidates: {}",
        found.join(", ")
    );
    Err(CliError::new(Exit::Usage, message, help))
}

fn is_package(folder: &Path) -> bool {
    is_kustomization(folder) || folder.join("Chart.yaml").is_file()
}

fn has_pods(file: &Path) -> bool {
    is_manifest(file)
        && read_file(file).is_ok_and(|all| {
            all.iter().any(|manifest| manifest["spec"]["template"]["spec"]["containers"].is_array())
        })
}

/// The charts, kustomizations and directories with workloads, up to `depth` levels below `root`.
fn installations(root: &Path, depth: u32) -> Vec<PathBuf> {
    const IGNORED: [&str; 6] = ["vendor", "node_modules", "target", "test", "tests", "testdata"];
    let mut found: Vec<PathBuf> = Vec::new();
    for folder in entries(root) {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        if depth == 0 || name.starts_with('.') || IGNORED.contains(&&*name) {
            continue;
        }
        if is_package(&folder) || entries(&folder).iter().any(|file| has_pods(file)) {
            found.push(folder);
        } else {
            found.extend(installations(&folder, depth - 1));
        }
    }
    found
}

impl Project {
    /// Returns `None` if `root` is not a project. `requested` is the kustomization to install, relative to
    /// `root`.
    pub fn find(root: &Path, requested: &str) -> Result<Option<Project>, CliError> {
        let installation = root.join(requested);
        let is_project =
            root.join("PROJECT").is_file() || (root.join("go.mod").is_file() && installation.is_dir());
        if !is_project || is_package(root) {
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
