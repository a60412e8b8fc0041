//! Chooses the images that a check replaces and loads.

use std::collections::BTreeSet;

use recoup_model::{
    cluster::image::{is_image, is_named, is_reference, is_same, repository, visit_images},
    cluster::json::{items, text},
    suite::{ReplaceImage, SetupStep},
};

use super::input::{Source, usage};
use crate::exit::CliError;

/// The name of the operator's container in a kubebuilder scaffold.
const MANAGER: &str = "manager";
/// A sidecar of older scaffolds.
const RBAC_PROXY: &str = "kube-rbac-proxy";
/// The placeholder image of a kubebuilder scaffold, which exists in no registry.
const PLACEHOLDER: &str = "controller";

/// An image that the manifests reference.
struct ImageUse {
    image: String,
    is_manager: bool,
    /// The image belongs to a regular container of the application that may be the operator.
    is_candidate: bool,
    is_container: bool,
    is_in_chart: bool,
    is_always_pulled: bool,
}

/// The images in a setup's manifests, and their replacements.
pub(super) struct Images {
    used: Vec<ImageUse>,
    /// The images that the setup already loads.
    loaded: Vec<String>,
    replacements: Vec<ReplaceImage>,
}

/// Whether a Deployment or a StatefulSet has a regular container with this name.
fn is_long_running(manifest: &serde_json::Value, container: &str) -> bool {
    ["Deployment", "StatefulSet"].contains(&text(&manifest["kind"]))
        && items(&manifest["spec"]["template"]["spec"]["containers"]).any(|one| one["name"] == container)
}

impl Images {
    pub fn of(setup: &[SetupStep]) -> Images {
        let mut images = Images { used: Vec::new(), loaded: Vec::new(), replacements: Vec::new() };
        for step in setup {
            if let SetupStep::LoadImage(image) = step {
                images.loaded.push(image.clone());
            }
            let Some(apply) = step.applied() else { continue };
            let is_application = matches!(step, SetupStep::Apply(_));
            for manifest in apply.manifests() {
                visit_images(&mut manifest.clone(), &mut |used| {
                    images.used.push(ImageUse {
                        is_manager: used.container() == Some(MANAGER) && is_application,
                        is_candidate: is_application
                            && used
                                .container()
                                .is_some_and(|name| name != RBAC_PROXY && is_long_running(manifest, name)),
                        is_container: used.container().is_some()
                            && ["v1", "apps/v1", "batch/v1"].contains(&text(&manifest["apiVersion"])),
                        is_in_chart: apply.helm.is_some(),
                        is_always_pulled: used.is_always_pulled(),
                        image: used.image,
                    });
                });
            }
        }
        // Without a container named `manager`, the operator is recognized if there is only one image that it could have.
        let candidates: BTreeSet<&str> =
            images.used.iter().filter(|used| used.is_candidate).map(|used| &*used.image).collect();
        if candidates.len() == 1 && !images.used.iter().any(|used| used.is_manager) {
            images.used.iter_mut().for_each(|used| used.is_manager = used.is_candidate);
        }
        images
    }

    /// Applies one `--use-image` option.
    pub fn replace(&mut self, option: &str) -> Result<(), CliError> {
        let manager = self.used.iter().find(|used| used.is_manager);
        let (name, with) = match (option.split_once('='), manager) {
            (Some(given), _) => given,
            (None, Some(manager)) => (repository(&manager.image), option),
            (None, None) => {
                return Err(self.invalid_option(option, "recoup cannot tell which container is the operator"));
            }
        };
        if !is_reference(with) {
            return Err(self.invalid_option(option, "this is not a valid image name"));
        }
        let matching: Vec<&ImageUse> = self.used.iter().filter(|used| is_named(&used.image, name)).collect();
        if matching.is_empty() {
            return Err(self.invalid_option(option, &format!("no manifest uses the image {name}")));
        }
        if matching.iter().any(|used| used.is_in_chart) {
            let message =
                format!("--use-image {option}: Helm installs {name}, and recoup does not change a chart");
            return Err(usage(&message, "set the image with --set or --values, and add --load-image"));
        }
        self.replacements.push(ReplaceImage { name: name.to_owned(), with: with.to_owned() });
        Ok(())
    }

    fn invalid_option(&self, option: &str, why: &str) -> CliError {
        let mut names: Vec<&str> = self.used.iter().map(|used| repository(&used.image)).collect();
        names.sort_unstable();
        names.dedup();
        usage(
            &format!("--use-image {option}: {why}"),
            &format!("write OLD=NEW, where OLD is one of: {}", names.join(", ")),
        )
    }

    /// Replaces other tags of a loaded image's repository with the loaded tag, unless one of them is also
    /// loaded.
    pub fn use_loaded_tags(&mut self) {
        for image in &self.loaded {
            let name = repository(image);
            let alike: Vec<&ImageUse> = self.used.iter().filter(|used| is_named(&used.image, name)).collect();
            let is_free = |used: &&ImageUse| {
                !used.is_in_chart && !self.is_loaded(&used.image) && self.replacement(used).is_none()
            };
            if !alike.is_empty() && alike.iter().all(is_free) {
                self.replacements.push(ReplaceImage { name: name.to_owned(), with: image.clone() });
            }
        }
    }

    fn is_loaded(&self, image: &str) -> bool {
        self.loaded.iter().any(|loaded| is_same(loaded, image))
    }

    fn replacement(&self, used: &ImageUse) -> Option<&str> {
        let replacement =
            self.replacements.iter().find(|replacement| is_named(&used.image, &replacement.name))?;
        Some(&replacement.with)
    }

    /// Makes sure that a project is tested with the user's build, and not with a published image. `built` is the image that
    /// its Makefile tags.
    pub fn require_own_build(
        &mut self,
        build_advice: &str,
        built: Option<String>,
        is_in_docker: impl Fn(&str) -> bool,
    ) -> Result<(), CliError> {
        let is_chosen = |used: &&ImageUse| self.replacement(used).is_some() || self.is_loaded(&used.image);
        let has_manager = self.used.iter().any(|used| used.is_manager);
        let operators: Vec<&ImageUse> = self
            .used
            .iter()
            .filter(|used| if has_manager { used.is_manager } else { used.is_candidate })
            .collect();
        let Some(ImageUse { image, .. }) = operators.first().filter(|_| !operators.iter().any(is_chosen))
        else {
            return Ok(());
        };
        if !has_manager {
            let help = format!(
                "specify your build of the operator, for example --use-image {}=controller:latest",
                repository(image)
            );
            return Err(usage("recoup cannot tell which container is the operator", &help));
        }
        if is_in_docker(image) {
            return Ok(());
        }
        if let Some(built) = built.filter(|built| is_in_docker(built)) {
            return self.replace(&built);
        }
        let mut help = format!("{build_advice}, and add --use-image operator:dev");
        if is_reference(image) && repository(image) != PLACEHOLDER {
            help += &format!("; to test the published image instead of your build, add --use-image {image}");
        }
        Err(usage(&format!("the operator's image is {image}, and the local Docker does not have it"), &help))
    }

    /// Fails if a container has a variable such as `${IMG}` as its image.
    pub fn reject_variables(&self) -> Result<(), CliError> {
        let is_variable = |used: &&ImageUse| {
            used.is_container && used.image.contains('$') && self.replacement(used).is_none()
        };
        let Some(ImageUse { image, .. }) = self.used.iter().find(is_variable) else { return Ok(()) };
        Err(usage(
            &format!("a container has the placeholder {image} as its image"),
            &format!("add --use-image '{}=IMAGE'", repository(image)),
        ))
    }

    /// Describes the origin of each image in one line. `steps` is the result of [`Images::steps`].
    pub fn describe(&self, steps: &[SetupStep]) -> BTreeSet<String> {
        let describe = |used: &ImageUse| {
            let image = self.replacement(used).unwrap_or(&used.image);
            let is_local = self.is_loaded(image) || steps.contains(&SetupStep::LoadImage(image.to_owned()));
            let origin = if is_local {
                "loaded from the local Docker"
            } else {
                "pulled from its registry if a pod runs it"
            };
            let replaced =
                if image == used.image { String::new() } else { format!(", in place of {}", used.image) };
            format!(
                "{}: {image}, {origin}{replaced}",
                if used.is_manager { "image under test" } else { "image" }
            )
        };
        self.used.iter().map(describe).collect()
    }

    /// The loaded images that the kubelet would pull anyway, because of a chart's image pull policy.
    pub fn pulled_by_charts(&self) -> impl Iterator<Item = &str> {
        let is_pulled =
            |used: &&ImageUse| used.is_in_chart && used.is_always_pulled && self.is_loaded(&used.image);
        self.used.iter().filter(is_pulled).map(|used| used.image.as_str())
    }

    /// The steps to add to the setup. Replacement images and a project's operator image are loaded if the
    /// local Docker has them.
    pub fn steps(&self, source: Source, is_in_docker: impl Fn(&str) -> bool) -> Vec<SetupStep> {
        let mut steps: Vec<SetupStep> =
            self.replacements.iter().cloned().map(SetupStep::ReplaceImage).collect();
        for used in &self.used {
            let image = match self.replacement(used) {
                Some(image) => image,
                None if used.is_manager && source == Source::Project => &used.image,
                None => continue,
            };
            let loading = SetupStep::LoadImage(image.to_owned());
            if self.is_loaded(image) || steps.contains(&loading) || !is_image(image) {
                continue;
            }
            if is_in_docker(image) {
                steps.push(loading);
            }
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::plan::Plan;
    use serde_json::{Value, json};

    use super::*;

    fn scaffold() -> Vec<SetupStep> {
        let containers =
            json!([{"name": "manager", "image": "controller:latest"}, {"name": "proxy", "image": "proxy"}]);
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": {"containers": containers}});
        serde_json::from_value(json!([{"apply": {"objects": [pod]}}])).unwrap()
    }

    fn containers(mut setup: Vec<SetupStep>, images: &Images) -> Value {
        setup.extend(images.steps(Source::Project, |_| true));
        let mut plan = Plan { setup, ..Plan::default() };
        plan.replace_images();
        plan.prefer_loaded_images();
        plan.setup[0].applied().unwrap().objects[0]["spec"]["containers"].clone()
    }

    #[test]
    fn the_image_of_a_scaffold_is_loaded_and_not_pulled() {
        let images = Images::of(&scaffold());
        let containers = containers(scaffold(), &images);
        assert_eq!(containers[0]["imagePullPolicy"], "IfNotPresent");
        assert_eq!(containers[1]["imagePullPolicy"], Value::Null);
    }

    #[test]
    fn a_project_is_tested_with_its_build_whatever_the_names_of_its_container_and_image() {
        let containers =
            json!([{"name": "kube-rbac-proxy", "image": "proxy"}, {"name": "shop", "image": "shop:v1"}]);
        let deployment =
            json!({"kind": "Deployment", "spec": {"template": {"spec": {"containers": containers}}}});
        let setup: Vec<SetupStep> =
            serde_json::from_value(json!([{"apply": {"objects": [deployment]}}])).unwrap();
        let built = || Some("controller:latest".to_owned());
        let mut images = Images::of(&setup);
        assert!(images.require_own_build("", built(), |_| false).is_err());
        let is_in_docker = |image: &str| image == "controller:latest";
        images.require_own_build("", built(), is_in_docker).unwrap();
        let lines = images.describe(&images.steps(Source::Project, is_in_docker));
        assert!(lines.contains(
            "image under test: controller:latest, loaded from the local Docker, in place of shop:v1"
        ));
        let mut published = Images::of(&setup);
        published.replace("shop:v1").unwrap();
        published.require_own_build("", built(), |_| false).unwrap();
    }

    #[test]
    fn an_option_or_a_loaded_tag_replaces_an_image() {
        let setup = [scaffold(), vec![SetupStep::LoadImage("proxy:dev".to_owned())]].concat();
        let mut images = Images::of(&setup);
        images.replace("shop:dev").unwrap();
        images.use_loaded_tags();
        let containers = containers(setup, &images);
        assert_eq!(containers[0]["image"], "shop:dev");
        assert_eq!(containers[1]["image"], "proxy:dev");
        assert!(images.replace("nothing=shop:dev").is_err());
    }
}
