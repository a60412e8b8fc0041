//! Decodes a file and splits it into documents. Handles line endings and copy-and-paste artifacts.

use super::{Problem, SuiteError};
use crate::{humanize, limits};

const BYTE_ORDER_MARK: char = '\u{feff}';

/// The text of a file in UTF-8, or in UTF-16 with a byte-order mark.
///
/// # Errors
/// Fails if the file exceeds [`limits::FILE_BYTES`] or has a different encoding.
pub fn decode(file: &str, bytes: &[u8]) -> Result<String, SuiteError> {
    if bytes.len() as u64 > limits::FILE_BYTES {
        let limit = humanize::bytes(limits::FILE_BYTES);
        let message = format!("the file is larger than the limit of {limit}: split it, or check the path");
        return Err(Problem::of_file(file, message).into());
    }
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    let Some((before, _)) =
        text.split_once(|c| c == '\0' || is_malformed && c == char::REPLACEMENT_CHARACTER)
    else {
        return Ok(text.into_owned());
    };
    let line: usize = before.split('\n').count();
    let column: usize = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
    Err(Problem { line, column, ..Problem::of_file(file, "this is not UTF-8 text: save the file as UTF-8") }
        .into())
}

/// The text of each document that is not empty, with the number of lines before it.
///
/// `---` at the start of a line always separates documents, so that an error in one document does not hide
/// errors in the next.
pub(super) fn split(text: &str) -> Vec<(usize, String)> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    // Concatenated files each have a byte-order mark, and text from web pages has trailing no-break spaces.
    let lines = text.split_inclusive('\n').map(|line| {
        let (line, end) = line.strip_suffix('\n').map_or((line, ""), |line| (line, "\n"));
        let (line, trimmed) = (line.trim_start_matches(BYTE_ORDER_MARK), line.trim_end_matches(is_space));
        let is_odd = line.chars().rev().take_while(|c| is_space(*c)).any(is_odd_space);
        (if is_odd { trimmed.trim_start_matches(BYTE_ORDER_MARK) } else { line }, end)
    });
    let mut all = Vec::new();
    let mut current = String::new();
    let mut before = 0;
    let mut has_content = false;
    for (number, (line, end)) in lines.enumerate() {
        let after = |marker| {
            line.strip_prefix(marker).filter(|rest| rest.is_empty() || rest.starts_with([' ', '\t']))
        };
        // A Markdown code fence also terminates a document. It is never valid YAML.
        let ends = after("...").is_some_and(is_blank) || line.starts_with("```");
        if ends || after("---").is_some() {
            let done = std::mem::take(&mut current);
            all.extend(has_content.then_some((before, done)));
            before = number + usize::from(ends);
            has_content = false;
        }
        if !ends {
            has_content |= !line.starts_with("%YAML") && !is_blank(after("---").unwrap_or(line));
            current.extend([line, end]);
        }
    }
    all.extend(has_content.then_some((before, current)));
    all
}

fn is_blank(line: &str) -> bool {
    line.trim_start_matches([' ', '\t']).chars().next().is_none_or(|first| first == '#')
}

fn is_space(c: char) -> bool {
    c == ' ' || c == '\t' || is_odd_space(c)
}

/// Whether `c` is a Unicode space that YAML does not treat as whitespace.
fn is_odd_space(c: char) -> bool {
    (!c.is_ascii() && c.is_whitespace()) || matches!(c, '\u{200b}' | '\u{2060}' | BYTE_ORDER_MARK)
}

/// Describes a Unicode look-alike that word processors, web pages or input methods substitute for an ASCII
/// character.
pub(super) fn look_alike(c: char) -> Option<String> {
    let (name, suggested_fix) = match c {
        '\u{a0}' | '\u{202f}' => ("a no-break space", "type a plain space"),
        '\u{200b}' | '\u{2060}' | BYTE_ORDER_MARK => ("an invisible character", "delete it"),
        _ if is_odd_space(c) => ("a special space", "type a plain space"),
        '‘' | '’' | '‚' | '“' | '”' | '„' => ("a typographic quote", "type a straight one"),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", "type `-`"),
        '\u{ff01}'..='\u{ff5e}' => ("a full-width character", "type its ASCII equivalent"),
        _ => return None,
    };
    Some(format!("{name} (U+{:04X}): {suggested_fix}", u32::from(c)))
}

/// The column of a look-alike where YAML needs a space, a dash or a colon: in the indentation, or after the first key.
pub(super) fn look_alike_in_syntax(line: &str) -> Option<(usize, String)> {
    let (at, c) = line.char_indices().find(|(_, c)| !c.is_ascii())?;
    let before = line[..at].trim_start_matches([' ', '-']);
    let is_key = |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric());
    let misplaced = match c {
        '：' => is_key(before),
        '\u{2010}'..='\u{2015}' => before.is_empty(),
        _ => {
            is_odd_space(c) && (before.is_empty() || before.trim_end().strip_suffix(':').is_some_and(is_key))
        }
    };
    look_alike(c).filter(|_| misplaced).map(|what| (at + 1, what))
}

/// Replaces the typographic quotes around `value` with straight quotes. Returns `None` if that is not
/// applicable.
pub(super) fn straightened(value: &str) -> Option<String> {
    const QUOTES: [char; 6] = ['‘', '’', '‚', '“', '”', '„'];
    let inner = value.strip_prefix(QUOTES)?.strip_suffix(QUOTES)?;
    (!inner.contains(QUOTES) && !inner.contains(['"', '\\', '\n'])).then(|| format!("\"{inner}\""))
}
