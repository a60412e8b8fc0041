//! Proposes changes to a custom resource's `spec` that are likely to be valid, based on its values and its
//! CRD schema.

use recoup_model::cluster::{json::items, redaction::is_plain_word};
use serde_json::{Value, json};

/// The name suffixes of fields that count instances.
const COUNTS: [&str; 6] = ["replicas", "size", "instances", "count", "members", "shards"];
/// A field with one of these words references something that must exist, so changing it would only break the
/// object.
const REFERENCES: [&str; 10] =
    ["image", "name", "ref", "kind", "version", "class", "port", "host", "selector", "metadata"];
const UNITS: [&str; 6] = ["Mi", "Gi", "Ti", "M", "G", "T"];
/// Fields that the object does not have are taken from the schema only up to this depth.
const DEEPEST_NEW: usize = 2;

/// The purpose of a change. Those most likely to cause a reaction come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    Scale,
    /// Expands a volume, which cannot be reverted.
    Grow,
    Switch,
    Change,
    /// Removes an optional number, such as a port, which often switches a feature off.
    Unset,
}

/// A new value for one field.
#[derive(Clone, Debug)]
pub(crate) struct FieldChange {
    pub purpose: Purpose,
    /// The keys below `spec`.
    pub path: Vec<String>,
    /// Null if the object does not have the field.
    pub old: Value,
    pub new: Value,
}

/// Only the first entry of a list is changed.
const FIRST_ENTRY: &str = "0";

impl FieldChange {
    pub fn is_in_list(&self) -> bool {
        self.path.iter().any(|key| key == FIRST_ENTRY)
    }

    /// True for a field such as `maxReplicas`, which often changes nothing by itself.
    fn is_bound(&self) -> bool {
        self.path.last().is_some_and(|key| key.starts_with("min") || key.starts_with("max"))
    }

    /// Returns the patch that sets the field to `value`. Inside a list it is a JSON patch, because a merge
    /// patch would repeat the entire list, including sensitive strings.
    pub fn patch(&self, value: &Value) -> Value {
        if self.is_in_list() {
            let keys: Vec<String> =
                self.path.iter().map(|key| key.replace('~', "~0").replace('/', "~1")).collect();
            // A controller that writes the object may have dropped a value such as false.
            let operation =
                if self.path.last().is_some_and(|key| key == FIRST_ENTRY) { "replace" } else { "add" };
            return json!([{ "op": operation, "path": format!("/spec/{}", keys.join("/")), "value": value }]);
        }
        json!({ "spec": self.path.iter().rev().fold(value.clone(), |inner, key| json!({ key: inner })) })
    }
}

/// Returns the candidate changes, sorted by purpose. Within a purpose, it prefers fields that are set, are
/// not a minimum or maximum, and are near the top of the spec.
pub(super) fn changes(spec: &Value, schema: &Value) -> Vec<FieldChange> {
    let mut all = Vec::new();
    collect(spec, schema, &[], &mut all);
    all.retain(|change| !((change.old.is_null() || change.new.is_null()) && change.is_in_list()));
    all.sort_by_key(|change| {
        (change.purpose, change.old.is_null(), change.is_bound(), change.path.len(), change.new.is_string())
    });
    all
}

fn collect(value: &Value, schema: &Value, path: &[String], all: &mut Vec<FieldChange>) {
    let below = |key: &str| [path, &[key.to_owned()]].concat();
    // Operators pass a pod spec through without interpreting it.
    if !value["containers"].is_null() || !schema["properties"]["containers"].is_null() {
        return;
    }
    if let Some(first) = items(value).next() {
        return collect(first, &schema["items"], &below(FIRST_ENTRY), all);
    }
    for (key, field) in value.as_object().into_iter().flatten() {
        if field.is_number()
            && items(&schema["required"]).all(|required| required != key)
            && !COUNTS.iter().any(|end| key.to_lowercase().ends_with(end))
        {
            all.push(FieldChange {
                purpose: Purpose::Unset,
                path: below(key),
                old: field.clone(),
                new: Value::Null,
            });
        }
        collect(field, &schema["properties"][key], &below(key), all);
    }
    for (key, property) in schema["properties"].as_object().into_iter().flatten() {
        if value.get(key).is_none() && path.len() < DEEPEST_NEW {
            collect(&Value::Null, property, &below(key), all);
        }
    }
    if let Some((purpose, new)) = another(value, schema, path) {
        all.push(FieldChange { purpose, path: path.to_vec(), old: value.clone(), new });
    }
}

/// Proposes a new value for a field. Strings that may be sensitive are skipped, because patches are recorded.
fn another(value: &Value, schema: &Value, path: &[String]) -> Option<(Purpose, Value)> {
    let full_path = path.join(".").to_lowercase();
    let is_count = COUNTS.iter().any(|end| full_path.ends_with(end));
    let is_reference = REFERENCES.iter().any(|word| full_path.contains(word));
    let is_volume = ["storage", "volume", "persistence", "disk"].iter().any(|word| full_path.contains(word));
    match value {
        Value::Null if schema["type"] == "boolean" => Some((Purpose::Switch, true.into())),
        Value::Null if schema["type"] == "integer" && is_count && path.len() == 1 => {
            Some((Purpose::Scale, 2.into()))
        }
        Value::Bool(is_on) => Some((Purpose::Switch, Value::Bool(!is_on))),
        Value::Number(number) if is_count || !is_reference => {
            let purpose = if is_count { Purpose::Scale } else { Purpose::Change };
            Some((purpose, number.as_i64()?.checked_add(1)?.into()))
        }
        Value::String(text) if !is_reference && is_plain_word(&full_path, text) => {
            if schema["enum"].is_array() {
                return Some((
                    Purpose::Change,
                    items(&schema["enum"]).find(|other| *other != value)?.clone(),
                ));
            }
            match larger(text) {
                Some(larger) if is_volume => Some((Purpose::Grow, larger.into())),
                Some(larger) => Some((Purpose::Change, larger.into())),
                None => Some((Purpose::Change, format!("{text}2").into())),
            }
        }
        _ => None,
    }
}

/// Increases a quantity of bytes by one unit, for example from `10Gi` to `11Gi`.
fn larger(quantity: &str) -> Option<String> {
    UNITS.iter().find_map(|unit| {
        let number: u32 = quantity.strip_suffix(unit)?.parse().ok()?;
        Some(format!("{}{unit}", u64::from(number) + 1))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_volumes_switches_and_choices_are_changed_and_names_secrets_and_pods_are_not() {
        let pod = json!({"containers": [{"tty": true}], "hostNetwork": false});
        let spec = json!({"groups": [{"maxReplicas": 5, "replicas": 1, "pod": pod}], "storage": "10Gi", "mode": "Fast", "className": "a", "uiPort": 80, "password": "b"});
        let schema =
            json!({"properties": {"suspend": {"type": "boolean"}, "mode": {"enum": ["Fast", "Safe"]}}});
        let patches: Vec<Value> =
            changes(&spec, &schema).iter().map(|change| change.patch(&change.new)).collect();
        let expected = [
            json!([{"op": "add", "path": "/spec/groups/0/replicas", "value": 2}]),
            json!([{"op": "add", "path": "/spec/groups/0/maxReplicas", "value": 6}]),
            json!({"spec": {"storage": "11Gi"}}),
            json!({"spec": {"suspend": true}}),
            json!({"spec": {"mode": "Safe"}}),
            json!({"spec": {"uiPort": null}}),
        ];
        assert_eq!(patches, expected);
    }
}
