//! Keeps the passwords and tokens in URLs out of records.

use std::borrow::Cow;

/// What stands in the place of a secret.
pub const HIDDEN: &str = "***";

/// Hides the user, the password, the query and the fragment of every URL in a text, which may be JSON.
pub fn hide_in_urls(text: &str) -> Cow<'_, str> {
    if !text.contains("://") {
        return Cow::Borrowed(text);
    }
    let (mut hidden, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((before, after)) = rest.split_once("://") {
        let end = after.find(|c: char| c.is_whitespace() || "\"\\".contains(c)).unwrap_or(after.len());
        // The sentence may go on after the URL.
        let mut url = after[..end].trim_end_matches([')', '>', '\'', '`', ',', ';', ':', '.']);
        // So may a list of URLs, or another URL within the path.
        if let Some(next) = url.find("://").filter(|next| !url[..*next].contains(['?', '#'])) {
            url = &url[..next];
        }
        rest = &after[url.len()..];
        hidden.extend([before, "://"]);
        if let Some(at) = end_of_user(url) {
            hidden += HIDDEN;
            url = &url[at..];
        }
        match url.find(['?', '#']).filter(|at| at + 1 < url.len()) {
            Some(at) => hidden.extend([&url[..=at], HIDDEN]),
            None => hidden += url,
        }
    }
    Cow::Owned(hidden + rest)
}

/// The place of the `@` after user and password, in a URL without its scheme.
fn end_of_user(url: &str) -> Option<usize> {
    let authority = url.split(['/', '?', '#']).next().unwrap_or_default();
    // People do not escape the `/` in a password: then the authority ends with something that is no port.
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
