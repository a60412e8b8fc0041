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
