//! Chooses the images that a check replaces and loads.

use recoup_model::{
    cluster::image::{is_image, is_named, is_same, repository, visit_images},
    suite::{ReplaceImage, SetupStep},
};

use super::input::{Source, usage};
use crate::exit::CliError;

/// The container of a scaffold's operator.
const MANAGER: &str = "manager";
/// Its image, which no registry has.
const PLACEHOLDER: &str = "controller";

/// An image that the manifests name.
struct Used {
    image: String,
    is_manager: bool,
    is_in_chart: bool,
    is_always_pulled: bool,
}

/// The images of a set-up whose manifests have been read, and what is to be done about them.
pub(super) struct Images {
    used: Vec<Used>,
    /// Those that the set-up loads already.
    loaded: Vec<String>,
    replacements: Vec<ReplaceImage>,
}

impl Images {
    pub fn of(setup: &[SetupStep]) -> Images {
        let mut images = Images { used: Vec::new(), loaded: Vec::new(), replacements: Vec::new() };
        for step in setup {
            if let SetupStep::LoadImage(image) = step {
                images.loaded.push(image.clone());
            }
            let Some(apply) = step.applied() else { continue };
            for manifest in apply.manifests() {
                visit_images(&mut manifest.clone(), &mut |used| {
                    images.used.push(Used {
                        is_manager: used.is_container(MANAGER) && matches!(step, SetupStep::Apply(_)),
                        is_in_chart: apply.helm.is_some(),
                        is_always_pulled: used.is_always_pulled(),
                        image: used.image,
                    });
                });
            }
        }
        images
    }

    /// Takes an option `--use-image`.
    pub fn replace(&mut self, option: &str) -> Result<(), CliError> {
        let manager = self.used.iter().find(|used| used.is_manager);
        let (name, with) = match (option.split_once('='), manager) {
            (Some(given), _) => given,
            (None, Some(manager)) => (repository(&manager.image), option),
            (None, None) => return Err(self.refusal(option, &format!("no container is named `{MANAGER}`"))),
        };
        if !is_image(name) || !is_image(with) {
            return Err(self.refusal(option, "that is no name of an image"));
        }
        let matching: Vec<&Used> = self.used.iter().filter(|used| is_named(&used.image, name)).collect();
        if matching.is_empty() {
            return Err(self.refusal(option, &format!("no manifest has the image {name}")));
        }
        if matching.iter().any(|used| used.is_in_chart) {
            let message =
                format!("--use-image {option}: Helm installs {name}, and recoup does not change a chart");
            return Err(usage(&message, "name the image with --set or --values, and add --load-image"));
        }
        self.replacements.push(ReplaceImage { name: name.to_owned(), with: with.to_owned() });
        Ok(())
    }

    fn refusal(&self, option: &str, why: &str) -> CliError {
        let mut names: Vec<&str> = self.used.iter().map(|used| repository(&used.image)).collect();
        names.sort_unstable();
        names.dedup();
        usage(
            &format!("--use-image {option}: {why}"),
            &format!("write OLD=NEW, where OLD is one of: {}", names.join(", ")),
        )
    }

    /// Lets a loaded image stand in for other tags of its name, unless one of these is loaded too.
    pub fn use_loaded_tags(&mut self) {
        for image in &self.loaded {
            let name = repository(image);
            let alike: Vec<&Used> = self.used.iter().filter(|used| is_named(&used.image, name)).collect();
            let is_free = |used: &&Used| {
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

    fn replacement(&self, used: &Used) -> Option<&str> {
        let replacement =
            self.replacements.iter().find(|replacement| is_named(&used.image, &replacement.name))?;
        Some(&replacement.with)
    }

    /// The loaded images that a chart has the kubelets pull nonetheless.
    pub fn pulled_by_charts(&self) -> impl Iterator<Item = &str> {
        let is_pulled =
            |used: &&Used| used.is_in_chart && used.is_always_pulled && self.is_loaded(&used.image);
        self.used.iter().filter(is_pulled).map(|used| used.image.as_str())
    }

    /// The steps that the set-up lacks. New images, and the operator of a project, are loaded if Docker has them.
    pub fn steps(
        &self,
        source: Source,
        is_in_docker: impl Fn(&str) -> bool,
    ) -> Result<Vec<SetupStep>, CliError> {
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
            } else if repository(image) == PLACEHOLDER {
                let message =
                    format!("the operator's image is {image}, and this machine's Docker does not have it");
                return Err(usage(
                    &message,
                    "build it with `make docker-build`, or name another one with --use-image",
                ));
            }
        }
        Ok(steps)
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
        setup.extend(images.steps(Source::Project, |_| true).unwrap());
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
        assert!(images.steps(Source::Project, |_| false).is_err());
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
