//! Formats values and comments for a suite file.

use std::time::Duration;

pub use recoup_model::yaml::scalar;
use recoup_model::{time::Span, yaml};

/// The width of comments, with their indentation.
const WIDTH: usize = 116;

pub fn time(length: Duration) -> String {
    Span(length).written()
}

/// Formats a YAML flow mapping. The values must already be valid YAML.
pub fn mapping<K: AsRef<str>>(fields: &[(K, String)]) -> String {
    let fields: Vec<String> =
        fields.iter().map(|(key, value)| format!("{}: {value}", key.as_ref())).collect();
    format!("{{{}}}", fields.join(", "))
}

/// Formats `text` as a wrapped YAML comment. Control characters become spaces, so `text` cannot escape the
/// comment.
pub fn comment(indent: usize, text: &str) -> String {
    let begin = format!("{:indent$}#", "");
    let mut lines = Vec::<String>::new();
    for word in text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty()) {
        match lines.last_mut().filter(|line| line.len() + word.len() < WIDTH) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(format!("{begin} {word}")),
        }
    }
    lines.iter().flat_map(|line| [line, "\n"]).collect()
}

/// A name of lower-case letters, digits and dashes: the first words of a title.
pub fn slug(title: &str, or: &str) -> String {
    let full_slug = yaml::slug(title);
    let first: Vec<&str> = full_slug.split('-').take(8).collect();
    if full_slug.is_empty() { or.to_owned() } else { first.join("-") }
}

/// Converts a regular expression to a literal string. Returns `None` if it has special characters other than
/// anchors and dots.
pub fn literal(pattern: &str) -> Option<String> {
    let text = pattern.trim_start_matches('^').trim_end_matches('$').replace("\\.", ".").replace("\\-", "-");
    (!text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "-_. ".contains(c))).then_some(text)
}
