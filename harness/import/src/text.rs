//! Values as they stand in a suite.

use std::time::Duration;

use recoup_model::time::Span;
use serde_json::json;

/// The width of comments, with their indentation.
const WIDTH: usize = 116;

/// A text within one line of YAML, with quotes if it needs them.
pub fn scalar(text: &str) -> String {
    const WORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./=".contains(c))
        && !WORDS.contains(&&*text.to_lowercase());
    if is_plain { text.to_owned() } else { json!(text).to_string() }
}

pub fn time(length: Duration) -> String {
    Span(length).written()
}

/// A mapping within one line. The values are YAML.
pub fn mapping<K: AsRef<str>>(fields: &[(K, String)]) -> String {
    let fields: Vec<String> =
        fields.iter().map(|(key, value)| format!("{}: {value}", key.as_ref())).collect();
    format!("{{{}}}", fields.join(", "))
}

/// Lines of a comment. No character of the text can end it.
pub fn comment(indent: usize, text: &str) -> String {
    let (begin, mut lines) = (format!("{:indent$}#", ""), Vec::<String>::new());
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
    let words: Vec<&str> =
        title.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).take(8).collect();
    if words.is_empty() { or.to_owned() } else { words.join("-").to_lowercase() }
}

/// The text that a regular expression stands for, if it has no special character but dots.
pub fn literal(pattern: &str) -> Option<String> {
    let text = pattern.trim_start_matches('^').trim_end_matches('$').replace("\\.", ".").replace("\\-", "-");
    (!text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "-_. ".contains(c))).then_some(text)
}
