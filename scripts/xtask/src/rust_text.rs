//! Finds the comments and string literals in Rust source code.

use std::ops::Range;

/// The byte ranges of all comments and string literals with their delimiters, in order.
///
/// Consecutive line comments form one range, because a sentence may continue on the next line.
pub fn comments_and_strings(source: &str) -> Vec<Range<usize>> {
    let bytes = source.as_bytes();
    let mut ranges = Vec::new();
    let mut at = 0;
    while at < bytes.len() {
        let (length, is_text) = match &bytes[at..] {
            [b'/', b'/', ..] => (line_comments_length(&source[at..]), true),
            [b'/', b'*', ..] => (length_through(&source[at..], 2, "*/"), true),
            [b'"', ..] => (string_length(&bytes[at..]), true),
            [b'r', b'"', ..] | [b'r', b'#', b'"' | b'#', ..] => (raw_string_length(&source[at..]), true),
            // A quote in a character literal does not start a string.
            [b'\'', b'\\', _, b'\'', ..] => (4, false),
            [b'\'', _, b'\'', ..] => (3, false),
            _ => (1, false),
        };
        if is_text {
            ranges.push(at..at + length);
        }
        at += length;
    }
    ranges
}

fn line_comments_length(text: &str) -> usize {
    text.split_inclusive('\n').take_while(|line| line.trim_start().starts_with("//")).map(str::len).sum()
}

fn string_length(text: &[u8]) -> usize {
    let mut at = 1;
    while at < text.len() {
        match text[at] {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    text.len()
}

fn raw_string_length(text: &str) -> usize {
    let Some(quote) = text.find('"') else { return text.len() };
    let hashes = &text[1..quote];
    length_through(text, quote + 1, &format!("\"{hashes}"))
}

/// The length of `text` up to and including the first `closer` at or after the byte `from`.
fn length_through(text: &str, from: usize, closer: &str) -> usize {
    text[from..].find(closer).map_or(text.len(), |at| from + at + closer.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(source: &str) -> Vec<&str> {
        comments_and_strings(source).into_iter().map(|range| &source[range]).collect()
    }

    #[test]
    fn consecutive_line_comments_form_one_range() {
        assert_eq!(texts("a; // b\n  // \"c\nd /* é */"), ["// b\n  // \"c\n", "/* é */"]);
    }

    #[test]
    fn quotes_in_literals_do_not_start_or_end_a_string() {
        let source = r##"f::<'a>('"', '\"', 'é', "a \" // b", r#"c " d"#, r"\", r#type)"##;
        assert_eq!(texts(source), [r#""a \" // b""#, r##"r#"c " d"#"##, r#"r"\""#]);
    }

    #[test]
    fn unterminated_text_extends_to_the_end_of_the_file() {
        for source in ["\"a\\", "/* a", "r#\"a\""] {
            assert_eq!(texts(source), [source]);
        }
    }
}
