//! Parses image references and finds them in manifests.

use serde_json::{Map, Value};

/// True if the text can be an image's name, with or without a tag.
pub fn is_image(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._:/".contains(c))
}

/// Whether the text is a valid image reference, which may end with a digest.
pub fn is_reference(text: &str) -> bool {
    text.splitn(2, '@').all(is_image)
}

/// An image without its tag, its digest and the default registry.
pub fn repository(image: &str) -> &str {
    split(image).0
}

fn split(image: &str) -> (&str, Option<&str>) {
    let name = image.split('@').next().unwrap_or(image);
    let name = name.trim_start_matches("docker.io/").trim_start_matches("library/");
    match name.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => (repository, Some(tag)),
        _ => (name, None),
    }
}

fn tag(image: &str) -> &str {
    split(image).1.unwrap_or("latest")
}

/// Whether both references name the same image after the default registry and tag are applied.
pub fn is_same(image: &str, other: &str) -> bool {
    repository(image) == repository(other)
        && tag(image) == tag(other)
        && image.contains('@') == other.contains('@')
}

/// Whether `image` matches `name`. A name without a tag matches all tags.
pub fn is_named(image: &str, name: &str) -> bool {
    repository(image) == repository(name) && split(name).1.is_none_or(|expected| expected == tag(image))
}

/// A container, or another part of a manifest that has an `image` field.
pub struct ImageUse<'m> {
    /// The image reference as written in the manifest.
    pub image: String,
    fields: &'m mut Map<String, Value>,
    is_container: bool,
}

impl ImageUse<'_> {
    /// The container's name, or `None` if this is not a container.
    pub fn container(&self) -> Option<&str> {
        self.fields.get("name")?.as_str().filter(|_| self.is_container)
    }

    /// Whether the effective `imagePullPolicy` is `Always`, which is the default for the tag `latest`. See
    /// `Container` in <https://github.com/kubernetes/api/blob/v0.36.2/core/v1/types.go>.
    pub fn is_always_pulled(&self) -> bool {
        match self.fields.get("imagePullPolicy").and_then(Value::as_str) {
            Some(policy) => policy == "Always",
            None => self.is_container && tag(&self.image) == "latest",
        }
    }

    pub(crate) fn set(&mut self, field: &str, value: &str) {
        self.fields.insert(field.to_owned(), value.into());
    }
}

/// Calls `visit` for each use of an image in a manifest.
pub fn visit_images(manifest: &mut Value, visit: &mut dyn FnMut(ImageUse<'_>)) {
    if manifest["kind"] != "CustomResourceDefinition"
        && let Some(spec) = manifest.get_mut("spec")
    {
        visit_field("spec", spec, visit);
    }
}

fn visit_field(key: &str, value: &mut Value, visit: &mut dyn FnMut(ImageUse<'_>)) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| visit_field(key, item, visit)),
        Value::Object(fields) => {
            fields.iter_mut().for_each(|(key, field)| visit_field(key, field, visit));
            if let Some(image) = fields.get("image").and_then(Value::as_str).map(str::to_owned) {
                visit(ImageUse {
                    image,
                    fields,
                    is_container: key == "containers" || key == "initContainers",
                });
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_no_tag_and_the_defaults_of_a_name_make_no_difference() {
        assert_eq!(repository("localhost:5000/shop"), "localhost:5000/shop");
        assert!(is_same("docker.io/library/shop", "shop:latest"));
        assert!(!is_same("shop:1@sha256:0a", "shop:1"));
        assert!(is_named("shop:1@sha256:0a", "shop") && !is_named("shop:1", "shop:2"));
    }
}
