//! Validates custom resources against the structural schemas of their CRDs, without a cluster.
//!
//! It checks served versions, types, enums, required fields and unknown fields. Formats, ranges and CEL rules are left to
//! the API server. See <https://kubernetes.io/docs/tasks/extend-kubernetes/custom-resources/custom-resource-definitions/#specifying-a-structural-schema>.

use recoup_model::cluster::json::{items, text};
use serde_json::Value;

/// Why the API server would reject a custom resource.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SchemaError {
    #[error("its CRD does not serve {0}")]
    UnservedVersion(String),
    #[error("the required field {0} is missing")]
    MissingField(String),
    #[error("its CRD has no field {0}")]
    UnknownField(String),
    #[error("{field} must have the type {expected}")]
    WrongType { field: String, expected: String },
    #[error("{field} must be one of {allowed}")]
    NotInEnum { field: String, allowed: Value },
}

/// The CRDs of an installation.
pub(super) struct Schemas {
    definitions: Vec<Value>,
    /// A mutating webhook may add or correct a field before the API server validates it. See `createHandler`
    /// in <https://github.com/kubernetes/apiserver/blob/v0.36.0/pkg/endpoints/handlers/create.go>.
    has_mutating_webhook: bool,
}

impl Schemas {
    pub fn of(manifests: &[&Value]) -> Schemas {
        let definitions =
            manifests.iter().filter(|manifest| manifest["apiVersion"] == "apiextensions.k8s.io/v1");
        Schemas {
            definitions: definitions.map(|manifest| manifest["spec"].clone()).collect(),
            has_mutating_webhook: manifests
                .iter()
                .any(|manifest| manifest["kind"] == "MutatingWebhookConfiguration"),
        }
    }

    /// The `spec` of the CRD that defines the kind of a manifest.
    pub fn definition(&self, manifest: &Value) -> Option<&Value> {
        let (group, _) = text(&manifest["apiVersion"]).split_once('/')?;
        self.definitions
            .iter()
            .find(|spec| spec["group"] == group && spec["names"]["kind"] == manifest["kind"])
    }

    /// The entry of the CRD for the version of a manifest.
    pub fn version(&self, manifest: &Value) -> Option<&Value> {
        let (_, name) = text(&manifest["apiVersion"]).split_once('/')?;
        items(&self.definition(manifest)?["versions"])
            .find(|version| version["name"] == name && version["served"] == true)
    }

    /// Returns the first error in the manifest's `spec`. Objects of other kinds are valid.
    pub fn validate(&self, manifest: &Value) -> Result<(), SchemaError> {
        if self.definition(manifest).is_none() {
            return Ok(());
        }
        let version = self
            .version(manifest)
            .ok_or_else(|| SchemaError::UnservedVersion(text(&manifest["apiVersion"]).to_owned()))?;
        self.validate_value(
            &manifest["spec"],
            &version["schema"]["openAPIV3Schema"]["properties"]["spec"],
            "spec",
        )
    }

    fn validate_value(&self, value: &Value, schema: &Value, field: &str) -> Result<(), SchemaError> {
        let expected = text(&schema["type"]);
        let has_type = match value {
            // The API server prunes a non-nullable null, or replaces it with the default. See
            // `PruneNonNullableNullsWithoutDefaults` in
            // <https://github.com/kubernetes/apiextensions-apiserver/blob/v0.36.0/pkg/apiserver/schema/defaulting/prunenulls.go>.
            Value::Null => return Ok(()),
            _ if expected.is_empty() => return Ok(()),
            Value::Bool(_) => expected == "boolean",
            Value::Number(_) => expected == "integer" || expected == "number",
            Value::String(_) => expected == "string",
            Value::Array(_) => expected == "array",
            Value::Object(_) => expected == "object",
        };
        if !has_type {
            return Err(SchemaError::WrongType { field: field.to_owned(), expected: expected.to_owned() });
        }
        if !self.has_mutating_webhook {
            if value.is_string() && schema["enum"].as_array().is_some_and(|allowed| !allowed.contains(value))
            {
                return Err(SchemaError::NotInEnum {
                    field: field.to_owned(),
                    allowed: schema["enum"].clone(),
                });
            }
            let is_missing =
                |name: &&str| value.get(name).is_none() && schema["properties"][name]["default"].is_null();
            if let Some(name) = items(&schema["required"]).map(text).find(is_missing) {
                return Err(SchemaError::MissingField(format!("{field}.{name}")));
            }
        }
        for (index, item) in items(value).enumerate() {
            self.validate_value(item, &schema["items"], &format!("{field}[{index}]"))?;
        }
        let is_embedded = schema["x-kubernetes-embedded-resource"] == true;
        for (name, child) in value.as_object().into_iter().flatten() {
            let field = format!("{field}.{name}");
            match schema["properties"].get(name).or(schema.get("additionalProperties")) {
                _ if is_embedded && ["apiVersion", "kind", "metadata"].contains(&name.as_str()) => {}
                Some(schema) => self.validate_value(child, schema, &field)?,
                None if schema["x-kubernetes-preserve-unknown-fields"] == true => {}
                None => return Err(SchemaError::UnknownField(field)),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_what_the_api_server_would_reject_is_an_error() {
        let spec = json!({"type": "object", "required": ["size", "mode"], "properties": {
            "size": {"type": "integer"},
            "mode": {"type": "string", "enum": ["a"], "default": "a"},
            "port": {"x-kubernetes-int-or-string": true},
            "labels": {"type": "object", "additionalProperties": {"type": "string"}},
            "free": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
            "rules": {"type": "array", "items": {"type": "object"}},
        }});
        let version = json!({"name": "v1", "served": true, "schema": {"openAPIV3Schema": {"properties": {"spec": spec}}}});
        let crd = json!({"apiVersion": "apiextensions.k8s.io/v1", "spec": {"group": "g", "names": {"kind": "A"}, "versions": [version]}});
        let sample = |spec| json!({"apiVersion": "g/v1", "kind": "A", "spec": spec});
        for (spec, expected) in [
            (json!({"size": 1, "port": "http", "labels": {"a": "b"}, "free": {"a": 1}, "rules": null}), None),
            (json!({}), Some("the required field spec.size is missing")),
            (json!({"size": "1"}), Some("spec.size must have the type integer")),
            (json!({"size": 1, "mode": "b"}), Some(r#"spec.mode must be one of ["a"]"#)),
            (json!({"size": 1, "rules": [{"foo": 1}]}), Some("its CRD has no field spec.rules[0].foo")),
        ] {
            let error = Schemas::of(&[&crd]).validate(&sample(spec)).err();
            assert_eq!(error.map(|error| error.to_string()).as_deref(), expected);
        }
        let webhook = json!({"kind": "MutatingWebhookConfiguration"});
        assert_eq!(Schemas::of(&[&crd, &webhook]).validate(&sample(json!({}))), Ok(()));
    }
}
