//! Writes compact flow-style YAML, like the examples in the manual.

use serde_json::{Value, json};

/// Keys that come first, in this order. Other keys follow alphabetically.
const FIRST: [&str; 14] = [
    "apiVersion",
    "kind",
    "of",
    "pod",
    "service",
    "pods",
    "object",
    "match",
    "verb",
    "namespace",
    "port",
    "files",
    "chart",
    "on",
];

/// Converts `text` to a name of lower-case letters, digits and single dashes.
pub fn slug(text: &str) -> String {
    let lower = text.to_lowercase();
    let words: Vec<&str> =
        lower.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    words.join("-")
}

/// Formats a value on one line, in flow style.
pub fn flow(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", items.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.iter().collect();
            fields.sort_by_key(|(key, _)| FIRST.iter().position(|first| first == key).unwrap_or(FIRST.len()));
            let key = |key: &str| if key == "on" { key.to_owned() } else { scalar(key) };
            let pairs: Vec<String> =
                fields.iter().map(|(name, field)| format!("{}: {}", key(name), flow(field))).collect();
            format!("{{{}}}", pairs.join(", "))
        }
        Value::String(text) => scalar(text),
        _ => value.to_string(),
    }
}

/// Formats a string, and quotes it if YAML could parse it as anything else.
pub fn scalar(text: &str) -> String {
    const KEYWORDS: [&str; 11] =
        ["true", "false", "null", "yes", "no", "on", "off", "y", "n", ".inf", ".nan"];
    let is_simple = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./=".contains(c));
    let word = text.trim_start_matches(['.', '/']);
    let is_word = word.starts_with(|c: char| c.is_ascii_alphabetic()) || text == "/";
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let is_quantity = unit.len() < text.len() && ["ms", "s", "m", "/s"].contains(&unit);
    let is_plain = is_simple && (is_word || is_quantity) && !KEYWORDS.contains(&text.to_lowercase().as_str());
    if is_plain { text.to_owned() } else { json!(text).to_string() }
}

/// Formats a list entry. A mapping with a single key is written without braces.
pub fn entry(value: &Value) -> String {
    let text = flow(value);
    let is_single = value.as_object().is_some_and(|fields| fields.len() == 1);
    if is_single { text[1..text.len() - 1].to_owned() } else { text }
}
