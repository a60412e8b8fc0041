//! Reads fields of objects in their JSON form. A missing field counts as empty.

use serde_json::Value;

/// The items of a list.
pub fn items(list: &Value) -> std::slice::Iter<'_, Value> {
    list.as_array().map_or(&[][..], Vec::as_slice).iter()
}

/// The value of a string.
pub fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_default()
}

/// Whether a pod or a node has the condition `Ready`.
pub fn is_ready(object: &Value) -> bool {
    items(&object["status"]["conditions"])
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}
