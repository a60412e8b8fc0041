//! Writes YAML as the manual has it: short, with each step on one line.

use recoup_model::{cluster::json::items, streams::Streams, suite::SetupStep};
use serde_json::{Value, json};

/// Keys that come first, in this order. The others follow by the alphabet.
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

/// A text as a name: lower-case letters, digits and single dashes.
pub fn slug(text: &str) -> String {
    let lower = text.to_lowercase();
    let words: Vec<&str> =
        lower.split(|c: char| !c.is_ascii_alphanumeric()).filter(|one| !one.is_empty()).collect();
    words.join("-")
}

/// A value on one line.
pub(crate) fn flow(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", items.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.iter().collect();
            fields.sort_by_key(|(key, _)| FIRST.iter().position(|first| first == key).unwrap_or(FIRST.len()));
            let key = |key: &str| if key == "on" { key.to_owned() } else { scalar(key) };
            let pairs: Vec<String> =
                fields.iter().map(|(name, one)| format!("{}: {}", key(name), flow(one))).collect();
            format!("{{{}}}", pairs.join(", "))
        }
        Value::String(text) => scalar(text),
        _ => value.to_string(),
    }
}

/// A text, in quotes unless it cannot be taken for anything else.
fn scalar(text: &str) -> String {
    const KEYWORDS: [&str; 11] =
        ["true", "false", "null", "yes", "no", "on", "off", "y", "n", ".inf", ".nan"];
    let is_simple = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
    let word = text.trim_start_matches(['.', '/']);
    let is_word = word.starts_with(|c: char| c.is_ascii_alphabetic()) || text == "/";
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let is_quantity = unit.len() < text.len() && ["ms", "s", "m", "/s"].contains(&unit);
    match is_simple && (is_word || is_quantity) && !KEYWORDS.contains(&text.to_lowercase().as_str()) {
        true => text.to_owned(),
        false => json!(text).to_string(),
    }
}

/// An entry of a list. One with a single key is written without braces.
pub(crate) fn entry(value: &Value) -> String {
    let text = flow(value);
    let is_single = value.as_object().is_some_and(|fields| fields.len() == 1);
    if is_single { text[1..text.len() - 1].to_owned() } else { text }
}

/// A list in a `spec`; nothing if it is empty.
pub(crate) fn list(key: &str, entries: &Value) -> String {
    let lines: String = items(entries).map(|value| format!("    - {}\n", entry(value))).collect();
    if lines.is_empty() { lines } else { format!("  {key}:\n{lines}") }
}

/// Takes a field out if it has its default value.
fn without(settings: &mut Value, key: &str, default: &Value) {
    if let Some(fields) = settings.as_object_mut().filter(|fields| fields.get(key) == Some(default)) {
        fields.remove(key);
    }
}

/// The fields `setup` and `streams` of a `spec`.
pub(crate) fn setup_and_streams(setup: &[SetupStep], streams: &Streams) -> String {
    let mut steps: Vec<Value> = setup.iter().map(|step| json!(step)).collect();
    steps
        .iter_mut()
        .filter_map(|step| step.get_mut("apply"))
        .for_each(|one| without(one, "within", &json!("2m")));
    let mut text = list("setup", &steps.into());
    text += if streams.is_empty() { "" } else { "  streams:\n" };
    for (name, stream) in streams {
        let mut stream = json!(stream);
        for settings in stream.as_object_mut().into_iter().flat_map(|fields| fields.values_mut()) {
            without(settings, "connection", &json!("new"));
            without(settings, "expect", &json!({}));
        }
        text += &format!("    {}: {}\n", scalar(name), flow(&stream));
    }
    text
}
