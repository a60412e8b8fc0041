//! Accessors for JSON fields that may be missing.

use serde_json::Value;

/// The items of an array. Yields nothing for any other value.
pub fn items(list: &Value) -> impl Iterator<Item = &Value> + Clone {
    list.as_array().into_iter().flatten()
}

/// The value as a string. Returns an empty string for any other type.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Converts a field's value to a string, so that `"2"` equals `2`. Zero values equal a missing field, because
/// Kubernetes omits them.
pub fn as_text(value: Option<&Value>) -> String {
    let text = value.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    text.filter(|text| !["0", "false", "null"].contains(&text.as_str())).unwrap_or_default()
}
