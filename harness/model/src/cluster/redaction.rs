//! Which texts of an object may reach a record. Any other is replaced by a hash whose key is never stored.

use std::hash::{BuildHasher as _, RandomState};

use serde_json::Value;

use super::fields::{FINALIZERS, Fields, is_goal};
use crate::hash;

/// Stands for a text that a restart may rightly change: a certificate with its key, or the name of a pod.
pub const RENEWABLE: &str = "(renewable)";
const HIDDEN: &str = "hidden:";
const LONGEST_WORD: usize = 48;
/// No text is kept of a field whose path has one of these words.
const PRIVATE: [&str; 8] = ["env", "args", "command", "pass", "token", "secret", "key", "credential"];
/// The beginning of PEM, as it is and in base64.
const PEM: [&str; 2] = ["-----BEGIN", "LS0tLS1CRUdJT"];

/// How the texts of one object are recorded.
#[derive(Clone, Copy)]
pub struct Redaction<'a> {
    /// The key of the hashes. Digests can be compared only if they have the same.
    pub key: &'a RandomState,
    /// The names of the application's pods.
    pub pods: &'a [String],
    /// What a suite expects of the object. The record has these values anyway.
    pub expected: &'a [&'a Fields],
}

impl Redaction<'_> {
    /// What stands for the text of a field.
    pub(super) fn apply(self, path: &str, text: &str, is_secret: bool) -> String {
        // Replays of recoup 0.3 expect a hash without a key, and `set` of a Secret.
        let matches = |wanted: &String| {
            wanted == text
                || *wanted == format!("hash:{:08x}", hash::stable(0, text) as u32)
                || (is_secret && wanted == "set")
        };
        let values = self.expected.iter().filter_map(|fields| fields.get(path));
        let mut expected =
            values.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        if let Some(wanted) = expected.find(matches) {
            wanted
        } else if PEM.iter().any(|begin| text.starts_with(begin))
            || self.pods.iter().any(|pod| text.contains(pod))
        {
            RENEWABLE.to_owned()
        } else if is_public(path, text) {
            text.to_owned()
        } else {
            format!("{HIDDEN}{:016x}", self.key.hash_one(text))
        }
    }
}

/// True for a single word in a field whose path suggests no secret.
pub fn is_plain_word(path: &str, text: &str) -> bool {
    let is_word =
        text.len() <= LONGEST_WORD && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    let lower = path.to_lowercase();
    is_word && (is_goal(path) || !PRIVATE.iter().any(|word| lower.contains(word)))
}

/// True for finalizers, and for single words in a status or a label.
fn is_public(path: &str, text: &str) -> bool {
    let is_shown = path.starts_with(".status") || path.starts_with(".metadata.labels");
    // An expectation takes these for a field that is not set.
    let is_unset = ["", "0", "false"].contains(&text);
    path == FINALIZERS || is_unset || (is_shown && is_plain_word(path, text))
}

/// True if the value stands for a text that the record does not have.
pub fn is_hidden(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.starts_with(HIDDEN) || text == RENEWABLE)
}
