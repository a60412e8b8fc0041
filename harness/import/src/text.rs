//! Values as they stand in a suite.

use std::time::Duration;

pub use recoup_model::suite::yaml::scalar;
use recoup_model::{suite::yaml, time::Span};

/// The width of comments, with their indentation.
const WIDTH: usize = 116;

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
    let whole = yaml::slug(title);
    let first: Vec<&str> = whole.split('-').take(8).collect();
    if whole.is_empty() { or.to_owned() } else { first.join("-") }
}

/// The text that a regular expression stands for, if it has no special character but dots.
pub fn literal(pattern: &str) -> Option<String> {
    let text = pattern.trim_start_matches('^').trim_end_matches('$').replace("\\.", ".").replace("\\-", "-");
    (!text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "-_. ".contains(c))).then_some(text)
}
