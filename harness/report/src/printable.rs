//! Sanitizes output for terminals and CI logs, because suites, records and clusters supply untrusted text.

/// Escapes everything that a terminal or a CI runner would interpret instead of display.
///
/// The following become JSON escapes such as `\u001b`, so that JSON output keeps its meaning:
///
/// - control characters other than line breaks and tabs,
/// - characters that change the direction of text,
/// - the first character of a CI runner command: `::name::` at the start of a line, `##[` and `##vso[`
///   anywhere.
pub fn printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for line in text.replace("\r\n", "\n").split_inclusive('\n') {
        let indent = line.len() - line.trim_start().len();
        let is_command = line[indent..].strip_prefix("::").is_some_and(|rest| rest.contains("::"));
        for (at, letter) in line.char_indices() {
            let begins_command = match letter {
                ':' => is_command && at == indent,
                '#' => ["##[", "##vso["].iter().any(|command| line[at..].starts_with(command)),
                _ => false,
            };
            if begins_command || is_display_control(letter) {
                out += &format!("\\u{:04x}", u32::from(letter));
            } else {
                out.push(letter);
            }
        }
    }
    out
}

/// Whether `letter` changes how the surrounding text is displayed.
pub(crate) fn is_display_control(letter: char) -> bool {
    match letter {
        '\n' | '\t' => false,
        // Marks of direction; separators of lines and paragraphs, embeddings and overrides; isolates.
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => true,
        other => other.is_control(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_terminal_or_a_runner_would_obey_is_spelled_out() {
        for (text, shown) in [
            ("a\u{1b}[31m\u{7}\u{9b}b\rc", r"a\u001b[31m\u0007\u009bb\u000dc"),
            ("\u{202e}txet\u{2066}", r"\u202etxet\u2066"),
            ("a\n \u{a0}::error::b\r\n", "a\n \u{a0}\\u003a:error::b\n"),
            ("a ###[error]b ##vso[task]", r"a #\u0023#[error]b \u0023#vso[task]"),
        ] {
            assert_eq!(printable(text), shown);
            assert_eq!(printable(shown), shown, "a second pass changes nothing");
        }
    }

    #[test]
    fn ordinary_text_is_unchanged() {
        let text = "## größe ✓ 日本\n\tetcd::leader-loss::kill\n::1 is an address\nx ::error::y\n";
        assert_eq!(printable(text), text);
    }

    #[test]
    fn json_keeps_its_meaning() {
        let value = serde_json::json!({ "a": "\\\u{202e}\u{7f}\u{1b} ##[error]\n::error::" });
        let shown = printable(&format!("{value:#}"));
        assert!(shown.is_ascii() && !shown.contains("##["), "{shown}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&shown).unwrap(), value);
    }
}
