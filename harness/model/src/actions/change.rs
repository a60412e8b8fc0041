//! Computes and reverts the change that a patch makes to an object.
//!
//! Other clients may change the object during the fault, so the undo is a three-way merge. It reverts the
//! fields that still have their patched values, and keeps all other fields.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The `metadata` fields that the API server sets. See `ObjectMeta` in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/apis/meta/v1/types.go>.
const SET_BY_SERVER: [&str; 7] = [
    "uid",
    "resourceVersion",
    "generation",
    "managedFields",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
];

/// The fields in which two versions of an object differ. `null` stands for a field that is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// The old values of the changed fields.
    pub before: Value,
    /// The new values of the changed fields.
    pub after: Value,
    /// The JSON pointer of a field that is reset to `before` regardless of its current value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
}

impl Change {
    /// Compares two versions of an object, ignoring the status and server-set metadata.
    pub fn between(before: &Value, after: &Value) -> Change {
        let (before, after) = differences(&Change::declared(before), &Change::declared(after));
        Change { before, after, field: None }
    }

    /// Saves the current value of one field, so that any later change to the field can be reverted.
    pub fn of_field(object: &Value, pointer: &str) -> Change {
        let before = object.pointer(pointer).cloned().unwrap_or_default();
        Change { before, after: Value::Null, field: Some(pointer.to_owned()) }
    }

    /// Returns the object without its status and server-set metadata.
    pub fn declared(object: &Value) -> Value {
        let mut object = object.clone();
        if let Some(fields) = object.as_object_mut() {
            fields.remove("status");
        }
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.retain(|key, _| !SET_BY_SERVER.contains(&key.as_str()));
        }
        object
    }

    /// Whether nothing differs.
    pub fn is_empty(&self) -> bool {
        self.field.is_none() && self.before == self.after
    }

    /// Returns the object `now` with this change reverted.
    pub fn revert(&self, now: &Value) -> Value {
        let Some(pointer) = &self.field else { return revert(&self.before, &self.after, now) };
        let mut object = now.clone();
        set(&mut object, pointer, self.before.clone());
        object
    }

    /// Whether the object still contains any part of this change.
    pub fn is_in(&self, now: &Value) -> bool {
        self.revert(now) != *now
    }
}

/// The JSON merge patch (RFC 7386) that turns `from` into `to`.
pub fn merge_patch(from: &Value, to: &Value) -> Value {
    let (Some(_), Some(_)) = (from.as_object(), to.as_object()) else { return to.clone() };
    let changed = keys([from, to]).into_iter().filter(|key| from[key] != to[key]);
    changed.map(|key| (key, merge_patch(&from[key], &to[key]))).collect()
}

/// Sets a field, and creates it if necessary. The API server omits zero values and empty maps.
fn set(object: &mut Value, pointer: &str, value: Value) {
    if let Some(field) = object.pointer_mut(pointer) {
        *field = value;
    } else if let Some((above, key)) = pointer.rsplit_once('/').filter(|_| !value.is_null()) {
        let mut fields = match object.pointer(above) {
            Some(Value::Object(fields)) => fields.clone(),
            None if key.parse::<usize>().is_err() => Map::new(),
            // Another client removed the list item that contained the field.
            _ => return,
        };
        fields.insert(key.replace("~1", "/").replace("~0", "~"), value);
        set(object, above, fields.into());
    }
}

fn keys(mappings: [&Value; 2]) -> BTreeSet<&str> {
    mappings.into_iter().filter_map(Value::as_object).flat_map(Map::keys).map(String::as_str).collect()
}

fn differences(before: &Value, after: &Value) -> (Value, Value) {
    if !(before.is_object() && after.is_object()) {
        return (before.clone(), after.clone());
    }
    let mut old = Map::new();
    let mut new = Map::new();
    for key in keys([before, after]).into_iter().filter(|key| before[key] != after[key]) {
        let (was, is) = differences(&before[key], &after[key]);
        old.insert(key.to_owned(), was);
        new.insert(key.to_owned(), is);
    }
    (old.into(), new.into())
}

fn revert(before: &Value, after: &Value, now: &Value) -> Value {
    let is_like_now =
        |version: &Value| version.is_null() || std::mem::discriminant(version) == std::mem::discriminant(now);
    match now {
        _ if before == after => now.clone(),
        Value::Object(fields) if is_like_now(before) && is_like_now(after) => {
            let mut fields = fields.clone();
            for key in keys([before, after]) {
                match revert(&before[key], &after[key], &now[key]) {
                    Value::Null => fields.remove(key),
                    value => fields.insert(key.to_owned(), value),
                };
            }
            if fields.is_empty() && before.is_null() { Value::Null } else { fields.into() }
        }
        _ if now == after => before.clone(),
        Value::Array(items) if is_like_now(before) && is_like_now(after) => {
            let [before, after] = [before, after].map(|list| list.as_array().map_or(&[][..], Vec::as_slice));
            revert_list(before, after, items).into()
        }
        _ => now.clone(),
    }
}

/// Reverts a change to a list. Items are matched by `name` if all have a unique one, like containers, and
/// otherwise by value.
fn revert_list(before: &[Value], after: &[Value], now: &[Value]) -> Vec<Value> {
    let has_names = |list: &[Value]| {
        list.iter().filter_map(|item| item["name"].as_str()).collect::<BTreeSet<_>>().len() == list.len()
    };
    let by_name = [before, after, now].into_iter().all(has_names);
    let find = |list: &[Value], item: &Value| {
        let found =
            list.iter().find(|other| if by_name { other["name"] == item["name"] } else { *other == item });
        found.cloned().unwrap_or_default()
    };
    let is_added = |item: &Value| find(before, item).is_null() && !find(after, item).is_null();
    let kept = now.iter().filter(|item| !is_added(item));
    let kept = kept.map(|item| revert(&find(before, item), &find(after, item), item));
    let removed = before.iter().filter(|item| find(after, item).is_null() && find(now, item).is_null());
    kept.chain(removed.cloned()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn deployment(replicas: u32, image: &str, memory: &str) -> Value {
        let containers = json!([{ "name": "web", "image": image, "memory": memory }]);
        json!({ "metadata": { "generation": replicas }, "spec": { "replicas": replicas, "containers": containers } })
    }

    #[test]
    fn an_undo_keeps_what_others_have_changed_meanwhile() {
        let change = Change::between(&deployment(2, "good", "1G"), &deployment(2, "bad", "1G"));
        assert_eq!(change.revert(&deployment(5, "bad", "2G")), deployment(5, "good", "2G"));
        assert!(!change.is_in(&deployment(2, "repaired by hand", "1G")));
        assert!(!change.is_in(&deployment(2, "good", "1G")), "an undo is idempotent");
    }

    #[test]
    fn a_change_has_only_the_fields_that_differ() {
        let secret = |label: Value| json!({ "metadata": { "labels": label }, "data": { "key": "hunter2" } });
        let change = Change::between(&secret(json!({ "a": "1" })), &secret(json!({ "a": "2" })));
        assert!(!json!(change).to_string().contains("hunter2"), "{change:?}");
        let busy = json!({ "metadata": { "resourceVersion": "2" }, "status": { "ready": 1 } });
        assert!(Change::between(&json!({ "metadata": { "resourceVersion": "1" } }), &busy).is_empty());
    }

    #[test]
    fn added_fields_and_items_are_removed_and_removed_ones_return() {
        let ours = json!({ "key": "chaos" });
        let theirs = json!({ "key": "unreachable" });
        let before = json!({ "spec": { "cidr": "a" }, "data": { "x": "1" } });
        let after = json!({ "spec": { "unschedulable": true, "taints": [ours] }, "more": { "y": "2" } });
        let change = Change::between(&before, &after);
        assert_eq!(change.revert(&after), before);
        let mut now = after;
        now["spec"]["taints"] = json!([theirs, ours]);
        let reverted = change.revert(&now);
        assert_eq!(reverted["spec"], json!({ "cidr": "a", "taints": [theirs] }));
        let spec = json!({ "cidr": "a", "taints": [theirs], "unschedulable": null });
        assert_eq!(merge_patch(&now, &reverted), json!({ "spec": spec, "data": { "x": "1" }, "more": null }));
    }

    #[test]
    fn a_field_that_a_stream_keeps_changing_gets_its_value_back() {
        let change = Change::of_field(&json!({ "spec": { "size": 1 } }), "/spec/size");
        assert_eq!(change.revert(&json!({ "spec": { "size": 77 } })), json!({ "spec": { "size": 1 } }));
    }

    #[test]
    fn a_field_that_the_api_omits_at_zero_gets_its_value_back() {
        let before = json!({ "spec": { "a/b": 1 } });
        let change = Change::of_field(&before, "/spec/a~1b");
        assert_eq!(change.revert(&json!({ "spec": {} })), before);
        assert_eq!(change.revert(&json!({})), before);
        assert!(!Change::of_field(&json!({}), "/spec/size").is_in(&json!({})));
    }
}
