//! Recognizes passwords and tokens in text by their form. [`crate::secrets`] adds the values that recoup has read.

use std::{borrow::Cow, collections::BTreeSet, ops::Range};

use crate::secrets;

/// The placeholder for a redacted secret.
pub const HIDDEN: &str = "***";
/// The error message for running a file whose secrets recoup redacted.
pub(crate) const REDACTED_VALUES_MESSAGE: &str = "contains redacted values, because recoup does not store secrets: \
    restore the values, or move Helm values to a file in `values`";
/// A secret shorter than this is redacted only where it is a separate word.
pub const SHORT: usize = 4;
/// The suffixes of names whose values are secret.
const NAMES: [&str; 16] = [
    "password",
    "passwd",
    "passphrase",
    "_pass",
    "_pwd",
    "secret",
    "token",
    "credentials",
    "apikey",
    "api-key",
    "accesskey",
    "access-key",
    "secretkey",
    "secret-key",
    "privatekey",
    "_key",
];
/// The characters that may surround the `=` or `:` after a secret's name.
const QUOTES: [char; 4] = ['\\', '"', '\'', ' '];

/// The text before and after the host in a [`proxy_note`]. Acceptance bundles redact everything in between.
pub const AROUND_PROXY_HOST: (&str, &str) = ("requests went through the proxy ", ": ");

/// The note for a cluster that recoup reached through the proxy at `host`.
pub fn proxy_note(host: &str) -> String {
    let (before, after) = AROUND_PROXY_HOST;
    format!("{before}{host}{after}the measurements include its outages and latency")
}

/// Whether a variable's name suggests a secret, for example `DB_PASSWORD`.
pub fn is_secret_name(name: &str) -> bool {
    let name: String = name.to_ascii_lowercase();
    NAMES.iter().any(|end| name.ends_with(end))
}

/// The values to redact in the output of external commands.
#[derive(Default)]
pub struct Secrets(BTreeSet<String>);

impl Secrets {
    /// Registers `values`, both as they are and with backslash escapes.
    pub fn new(values: impl IntoIterator<Item = String>) -> Secrets {
        let values = values.into_iter().filter(|value| !value.is_empty());
        Secrets(values.flat_map(|value| [value.escape_debug().to_string(), value]).collect())
    }

    /// Redacts these values, what [`secrets::hide`] redacts, and values after markers such as `password:`.
    pub fn hide(&self, text: &str) -> String {
        let text: Cow<'_, str> = hide_in_urls(text);
        let places = [self.places(&text), secrets::places(&text), marked_secrets(&text, &['=', ':'])];
        mask(&text, places.into_iter().flatten())
    }

    fn places(&self, text: &str) -> Vec<Range<usize>> {
        let mut places = Vec::new();
        for (from, found) in self.0.iter().flat_map(|secret| text.match_indices(secret.as_str())) {
            let to = from + found.len();
            let is_in_word = text[..from].ends_with(char::is_alphanumeric)
                || text[to..].starts_with(char::is_alphanumeric);
            if found.len() >= SHORT || !is_in_word {
                places.push(from..to);
            }
        }
        places
    }
}

/// Replaces each run of bytes in the `places` with [`HIDDEN`].
pub(crate) fn mask(text: &str, places: impl Iterator<Item = Range<usize>>) -> String {
    let mut is_secret: Vec<bool> = vec![false; text.len()];
    places.for_each(|place| is_secret[place].fill(true));
    let mut hidden: String = String::new();
    for (at, character) in text.char_indices() {
        if !is_secret[at] {
            hidden.push(character);
        } else if at == 0 || !is_secret[at - 1] {
            hidden += HIDDEN;
        }
    }
    hidden
}

/// The byte ranges of JSON web tokens, and of values that follow a secret's name and one of the `separators`.
pub(crate) fn marked_secrets(text: &str, separators: &[char]) -> Vec<Range<usize>> {
    let lower = text.to_ascii_lowercase();
    let after = |name: &'static str| lower.match_indices(name).map(move |(at, _)| at + name.len());
    let assigned = NAMES.into_iter().flat_map(after).filter_map(|at| {
        let rest = lower[at..].trim_start_matches(QUOTES).strip_prefix(separators)?;
        Some(lower.len() - rest.trim_start_matches(QUOTES).len())
    });
    let tokens = text
        .match_indices("eyJ")
        .map(|(at, _)| at)
        .filter(|at| !text[..*at].ends_with(char::is_alphanumeric));
    let word = |start: usize| {
        let length = text[start..].find(|c: char| c.is_whitespace() || "\\\"'{[".contains(c));
        start..length.map_or(text.len(), |length| start + length)
    };
    assigned.chain(after("bearer ")).chain(after("authorization: basic ")).chain(tokens).map(word).collect()
}

/// Redacts the user, the password, the query and the fragment of every URL in a text, which may be JSON.
pub fn hide_in_urls(text: &str) -> Cow<'_, str> {
    if !text.contains("://") {
        return Cow::Borrowed(text);
    }
    let mut hidden = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("://") {
        let end = after.find(|c: char| c.is_whitespace() || "\"\\".contains(c)).unwrap_or(after.len());
        // Trailing punctuation belongs to the sentence, not to the URL.
        let mut url = after[..end].trim_end_matches([')', '>', '\'', '`', ',', ';', ':', '.']);
        // Another URL may follow, in a list or inside the path.
        if let Some(next) = url.find("://").filter(|next| !url[..*next].contains(['?', '#'])) {
            url = &url[..next];
        }
        rest = &after[url.len()..];
        hidden.extend([before, "://"]);
        if let Some(at) = end_of_user(url) {
            hidden += HIDDEN;
            url = &url[at..];
        }
        match url.find(['?', '#']).filter(|at| at + 1 < url.len() && !is_documentation(url)) {
            Some(at) => hidden.extend([&url[..=at], HIDDEN]),
            None => hidden += url,
        }
    }
    Cow::Owned(hidden + rest)
}

/// Whether a URL without its scheme links to a section of the Kubernetes documentation, as the sources of rules do.
fn is_documentation(url: &str) -> bool {
    url.starts_with("kubernetes.io/docs/") && !url.contains(['?', '='])
}

/// The index of the `@` after user and password, in a URL without its scheme.
fn end_of_user(url: &str) -> Option<usize> {
    let authority = url.split(['/', '?', '#']).next().unwrap_or_default();
    // Passwords often contain an unescaped `/`. The text after the colon is then not a valid port.
    let after_colon = authority.split_once(':').filter(|_| !authority.starts_with('['));
    let is_password = after_colon.is_some_and(|(_, rest)| rest.parse::<u16>().is_err());
    authority.rfind('@').or_else(|| url.rfind('@').filter(|_| is_password))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_tokens_are_hidden_and_the_rest_stays() {
        for (text, hidden) in [
            ("https://me:p%40ss@shop.example:8443/a", "https://***@shop.example:8443/a"),
            ("clone https://ghp_token@git.example/r.git.", "clone https://***@git.example/r.git."),
            ("postgres://me:p@ss@db/x and redis://:a/b+c@db", "postgres://***@db/x and redis://***@db"),
            ("for url (http://h/p?sig=abc&to=a@b): timed out", "for url (http://h/p?***): timed out"),
            ("https://kubernetes.io/docs/a/#owners", "https://kubernetes.io/docs/a/#owners"),
            ("http://h:80/#access_token=abc", "http://h:80/#***"),
            ("http://h/?next=https://other/&token=abc", "http://h/?***"),
            ("https://a:b@h1:2379,https://c:d@h2:2379", "https://***@h1:2379,https://***@h2:2379"),
            (r#"{"m":"Get \"https://a:b@h?t=1\": no"}"#, r#"{"m":"Get \"https://***@h?***\": no"}"#),
        ] {
            assert_eq!(hide_in_urls(text), hidden);
            assert_eq!(hide_in_urls(hidden), hidden);
        }
        for text in
            ["docker://registry:5000/web@sha256:ab", "is http://[::1]:80/@me up?", "http://h/?", "a@b ://"]
        {
            assert_eq!(hide_in_urls(text), text);
        }
    }
}
