//! Keeps the secrets that this process has read out of its records and messages.
//!
//! Whatever reads an input [registers](register_in) its secrets. Every event passes through [`hide_in`] before it
//! enters the record, and every message through [`hide`]. Neither knows recoup's types, so a new field is covered too.
//!
//! The registry belongs to the process, because any part of recoup may quote an error that repeats a secret.

use std::{
    borrow::Cow,
    collections::BTreeSet,
    ops::Range,
    sync::{PoisonError, RwLock},
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::{Map, Value};

use crate::credentials::{HIDDEN, SHORT, hide_in_urls, is_secret_name, marked_secrets, mask};

/// From this length, a word of lower-case letters and digits is a key rather than a name.
const KEY_LENGTH: usize = 20;
/// The shortest value in a Secret that counts as a credential although its key does not suggest one.
const DATA_LENGTH: usize = 8;

static KNOWN: RwLock<BTreeSet<String>> = RwLock::new(BTreeSet::new());

/// What a string's place in a document says about it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Sensitivity {
    Public,
    /// The data of a Secret, or a header. This may also be a host name or a port.
    Private,
    /// The value of a name such as `password`.
    Credential,
}

/// Adds a password or a token to the registry.
pub fn register(secret: &str) {
    let secret: &str = secret.trim();
    // Variables and fields such as `TOKEN_FILE` or `useToken` hold paths and Booleans.
    if secret.len() > SHORT && !secret.starts_with('/') && secret != "false" {
        KNOWN.write().unwrap_or_else(PoisonError::into_inner).insert(secret.to_owned());
    }
}

/// Registers the values of the variables whose names suggest a secret. recoup's own variables hold none.
pub fn register_variables(variables: impl IntoIterator<Item = (String, String)>) {
    let secret =
        variables.into_iter().filter(|(name, _)| is_secret_name(name) && !name.starts_with("RECOUP_"));
    secret.for_each(|(_, value)| register(&value));
}

/// Registers the secrets in a document, such as a manifest, Helm values or a kubeconfig.
pub fn register_in(mut document: Value) {
    let mut names: BTreeSet<String> = BTreeSet::new();
    let mut found: Vec<(String, Sensitivity)> = Vec::new();
    visit(&mut document, Sensitivity::Public, &mut |text, sensitivity| {
        let marked = marked_secrets(text, &['=']).into_iter();
        found.extend(marked.map(|place| (text[place].to_owned(), Sensitivity::Credential)));
        if sensitivity == Sensitivity::Public {
            names.extend(text.split('/').filter(|part| is_like_name(part)).map(str::to_owned));
            return;
        }
        let decoded: Option<String> =
            BASE64_STANDARD.decode(&*text).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        for form in decoded.iter().chain([&*text]) {
            found.extend(form.lines().map(|line| (line.to_owned(), sensitivity)));
        }
        found.push((BASE64_STANDARD.encode(&*text), Sensitivity::Private));
    });
    for (text, sensitivity) in found {
        let is_key: bool = text.len() >= KEY_LENGTH || text.len() >= DATA_LENGTH && !is_like_name(&text);
        // A password that equals the name of an object is public already.
        if (sensitivity == Sensitivity::Credential || is_key) && !names.contains(&text) {
            register(&text);
        }
    }
}

/// Redacts the registered secrets, credentials in URLs, JSON web tokens, and values after `password=` or `Bearer`.
pub fn hide(text: &str) -> Cow<'_, str> {
    let text: Cow<'_, str> = hide_in_urls(text);
    let places: Vec<Range<usize>> = [places(&text), marked_secrets(&text, &['='])].concat();
    if places.iter().all(Range::is_empty) { text } else { Cow::Owned(mask(&text, places.into_iter())) }
}

/// Redacts every string of a document that is secret by its place, and applies [`hide`] to the others. Returns whether
/// anything has changed.
pub fn hide_in(document: &mut Value) -> bool {
    let mut has_changed: bool = false;
    visit(document, Sensitivity::Public, &mut |text, sensitivity| {
        let hidden: Cow<'_, str> =
            if sensitivity == Sensitivity::Public { hide(text) } else { HIDDEN.into() };
        if hidden != *text {
            (*text, has_changed) = (hidden.into_owned(), true);
        }
    });
    has_changed
}

/// The byte ranges of the registered secrets.
pub(crate) fn places(text: &str) -> Vec<Range<usize>> {
    let is_sentence: bool = text.contains(' ');
    let continues = |letter: char| letter.is_alphanumeric() || "-/".contains(letter);
    let mut places: Vec<Range<usize>> = Vec::new();
    for secret in KNOWN.read().unwrap_or_else(PoisonError::into_inner).iter() {
        for place in text.match_indices(secret.as_str()).map(|(at, found)| at..at + found.len()) {
            // Masking the password `postgres` in the name of a pod or a stream would change verdicts.
            let is_word: bool = is_sentence
                && !text[..place.start].ends_with(continues)
                && !text[place.end..].starts_with(continues);
            places.extend((is_word || !is_like_name(secret)).then_some(place));
        }
    }
    places
}

/// Whether a text could be the name of an object or a stream.
fn is_like_name(text: &str) -> bool {
    text.chars().all(|letter| letter.is_ascii_lowercase() || letter.is_ascii_digit() || "-.".contains(letter))
        && text.split(['-', '.']).all(|word| word.len() < KEY_LENGTH)
}

/// Calls `found` for each string of a document.
fn visit(value: &mut Value, sensitivity: Sensitivity, found: &mut dyn FnMut(&mut String, Sensitivity)) {
    match value {
        Value::String(text) => found(text, sensitivity),
        Value::Array(items) => {
            let mut follows_option: bool = false;
            for item in items {
                let word: &str = item.as_str().unwrap_or_default();
                let is_option: bool = word.starts_with('-');
                let own: Sensitivity =
                    if follows_option && !is_option { Sensitivity::Credential } else { sensitivity };
                follows_option = is_option && !word.contains('=') && is_secret_name(word);
                visit(item, own, found);
            }
        }
        Value::Object(fields) => {
            let is_secret: bool = is_about_secret(fields);
            let has_secret_name: bool =
                fields.get("name").and_then(Value::as_str).is_some_and(is_secret_name);
            for (key, field) in fields {
                let own: Sensitivity = match key.as_str() {
                    // The name of a variable, in place of a header's value.
                    "env" | "prefix" if field.is_string() => Sensitivity::Public,
                    "value" if has_secret_name => Sensitivity::Credential,
                    // A path such as `.data.password` is the key of a hash, which the judge compares.
                    _ if field.is_string() && is_secret_name(key) && !key.starts_with('.') => {
                        Sensitivity::Credential
                    }
                    "stringData" | "headers" => Sensitivity::Private,
                    "data" | "with" | "patch" if is_secret => Sensitivity::Private,
                    _ => sensitivity,
                };
                visit(field, own, found);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Whether these are the fields of a Secret, or of a step on one.
fn is_about_secret(fields: &Map<String, Value>) -> bool {
    let text = |key: &str| fields.get(key).and_then(Value::as_str).unwrap_or_default();
    let kind: &str = text("object").rsplit('/').nth(1).unwrap_or(text("kind"));
    ["secret", "secrets"].contains(&&*kind.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_secret_is_hidden_by_its_place_and_wherever_it_is_repeated() {
        let document = json!({
            "objects": [
                {"kind": "Secret", "data": {"dsn": BASE64_STANDARD.encode("MARK-data")}},
                {"env": [{"name": "DB_PASSWORD", "value": "MARK-env"}], "args": ["--token", "MARK-option", "--api-key=MARK-flag"]},
            ],
            "patch": {"object": "shop/secret/db", "with": [{"value": "MARK-patch"}]},
            "headers": {"Authorization": "Bearer MARK-header", "X-Key": {"env": "KEY"}},
            "fields": {".data.password": "hidden:1"},
        });
        register_in(document.clone());
        let mut recorded = json!([document, {"newField": "MARK-data,MARK-env MARK-option MARK-flag MARK-patch MARK-header"}]);
        assert!(hide_in(&mut recorded));
        assert_eq!(recorded[1]["newField"], "***,*** *** *** *** ***");
        assert!(
            !recorded.to_string().contains("MARK") && recorded[0]["objects"][0]["data"]["dsn"] == HIDDEN,
            "{recorded}"
        );
        assert_eq!(recorded[0]["headers"]["X-Key"]["env"], "KEY");
        assert_eq!(recorded[0]["fields"][".data.password"], "hidden:1");
    }

    #[test]
    fn names_survive_a_password_that_looks_like_one() {
        let data = json!({"password": "mariadb", "token": "orders", "host": "orders-primary"});
        register_in(json!({"kind": "Secret", "metadata": {"name": "orders"}, "stringData": data}));
        for text in ["mariadb", "health/mariadb", "Pod db/mariadb-0 is down", "no orders on orders-primary"] {
            assert_eq!(hide(text), text);
        }
        assert_eq!(hide("login with mariadb failed"), "login with *** failed");
    }
}
