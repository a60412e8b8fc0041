//! Decides which string fields of an object may be recorded. All other strings are replaced by a keyed hash,
//! and the key is never stored.

use std::hash::{BuildHasher as _, RandomState};

use serde_json::Value;

use super::fields::{FINALIZERS, Fields, is_goal};

/// The placeholder for a value that may legitimately change after a restart: a certificate, its key, or a pod
/// name.
pub const RENEWABLE: &str = "(renewable)";
const HIDDEN: &str = "hidden:";
const LONGEST_WORD: usize = 48;
/// A field is redacted if its path contains one of these words.
const PRIVATE: [&str; 8] = ["env", "args", "command", "pass", "token", "secret", "key", "credential"];
/// The start of PEM data, in plain text and in base64.
const PEM: [&str; 2] = ["-----BEGIN", "LS0tLS1CRUdJT"];

/// The inputs for redacting the strings of one object.
#[derive(Clone, Copy)]
pub struct Redaction<'a> {
    /// The hash key. Two digests are comparable only if they use the same key.
    pub key: &'a RandomState,
    /// The names of the application's pods.
    pub pods: &'a [String],
    /// The values that the suite expects. They are not redacted, because the record contains the suite.
    pub expected: &'a [&'a Fields],
}

impl Redaction<'_> {
    /// Returns the value to record for the field at `path`: `text`, a placeholder or a hash.
    pub(super) fn apply(self, path: &str, text: &str) -> String {
        let values = self.expected.iter().filter_map(|fields| fields.get(path));
        let mut expected =
            values.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        if let Some(candidate) = expected.find(|candidate| candidate == text) {
            candidate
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

/// Whether `text` is a single word, and `path` does not suggest a secret.
pub fn is_plain_word(path: &str, text: &str) -> bool {
    let is_word =
        text.len() <= LONGEST_WORD && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    let lower = path.to_lowercase();
    is_word && (is_goal(path) || !PRIVATE.iter().any(|word| lower.contains(word)))
}

/// True for finalizers, and for single words in a status or a label.
fn is_public(path: &str, text: &str) -> bool {
    let is_shown = path.starts_with(".status") || path.starts_with(".metadata.labels");
    // Expectations treat these values as equal to an unset field.
    let is_unset = ["", "0", "false"].contains(&text);
    path == FINALIZERS || is_unset || (is_shown && is_plain_word(path, text))
}

/// Whether `value` is the placeholder or hash of a redacted string.
pub fn is_hidden(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.starts_with(HIDDEN) || text == RENEWABLE)
}
