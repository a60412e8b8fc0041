//! YAML documents with the source location of every field.

use std::{collections::BTreeMap, fmt::Display, ops::Range};

use serde::de::DeserializeOwned;
use serde_yaml::{DuplicateKeyPolicy, Error};

use super::{
    Problem, SuiteError,
    node::{Location, Node, Shape},
    scan::{ExpandedSize, ScanError, scan},
    text, wording,
};
use crate::{
    credentials::{HIDDEN, SHORT, Secrets, is_secret_name},
    limits,
    remedy::Remedy,
    similar::similar,
};

/// The suffix that turns a bare keyword into a field with empty settings.
const NO_SETTINGS: &str = ": {}";
/// How many characters to keep at each end of a long message. A message may quote a value of any length.
const MESSAGE_END: usize = 300;

/// Reads one YAML document, up to the first problem. Empty documents around it are ignored.
pub fn parse<T: DeserializeOwned>(file: &str, text: &str) -> Result<T, SuiteError> {
    Ok(only_document(file, text)?.read()?)
}

/// Parses a file of manifests, and validates each manifest with `check`. Size limits apply to each document
/// separately.
///
/// The parser is as lenient as kubectl:
///
/// - `0644` is an octal number.
/// - The last of two duplicate keys wins.
/// - `09`, and an integer that needs more than 64 bits, are floats.
pub fn parse_manifests<E: std::fmt::Display>(
    file: &str,
    text: &str,
    check: impl Fn(&serde_json::Value) -> Result<(), E>,
) -> Result<Vec<serde_json::Value>, SuiteError> {
    let mut all = Vec::new();
    let mut total = 0;
    for (lines_before, written) in text::split(text) {
        let mut document =
            Document { file, lines_before, text: written.clone(), written, ..Document::default() };
        let mut weight = ExpandedSize::default();
        document.scan(&mut weight).map_err(|problem| document.cause().unwrap_or(problem))?;
        total += weight.bytes;
        if total > 2 * limits::MANIFEST_BYTES {
            return Err(document
                .problem("", "the file is too large after expanding its YAML aliases")
                .into());
        }
        if document.nodes.first().is_none_or(|root| root.shape == Shape::Empty) {
            continue;
        }
        document.respell_floats()?;
        let value: serde_json::Value =
            deserialize_as(&document.text, true).map_err(|error| document.explain(&error, place(&error)))?;
        let is_list = value["kind"].as_str().is_some_and(|kind| kind.ends_with("List"));
        let items = value["items"].as_array().filter(|_| is_list).cloned();
        for manifest in items.unwrap_or_else(|| vec![value]) {
            check(&manifest).map_err(|error| document.problem("", error))?;
            all.push(manifest);
        }
    }
    Ok(all)
}

/// Returns the only document of a file. Fails if there are several.
pub(crate) fn only_document<'a>(file: &'a str, text: &str) -> Result<Document<'a>, SuiteError> {
    let mut all = documents(file, text)?;
    match all.get(1) {
        Some(second) => {
            Err(second.problem("", "a second document begins here; move it to a separate file").into())
        }
        None => Ok(all.swap_remove(0)),
    }
}

/// The documents of a file that are not empty, or one empty document if there are none.
///
/// # Errors
/// The first error in the syntax of each document, or an exceeded limit.
pub(crate) fn documents<'a>(file: &'a str, text: &str) -> Result<Vec<Document<'a>>, SuiteError> {
    let texts = text::split(text);
    if texts.len() > limits::EXPERIMENTS {
        let message =
            format!("the file has more than the limit of {} documents: split it", limits::EXPERIMENTS);
        return Err(Problem::of_file(file, message).into());
    }
    let mut all = Vec::new();
    let mut problems = Vec::new();
    let mut weight = ExpandedSize::default();
    for (lines_before, written) in texts {
        let mut document =
            Document { file, lines_before, text: written.clone(), written, ..Document::default() };
        match document.scan(&mut weight) {
            Ok(()) if document.nodes.first().is_none_or(|root| root.shape == Shape::Empty) => {}
            Ok(()) => all.push(document),
            Err(problem) => problems.push(document.cause().unwrap_or(problem)),
        }
        if weight.is_excessive() {
            break;
        }
    }
    SuiteError::check(problems)?;
    if all.is_empty() {
        all.push(Document { file, ..Document::default() });
    }
    Ok(all)
}

/// A syntactically valid YAML document.
#[derive(Default)]
pub(crate) struct Document<'a> {
    file: &'a str,
    lines_before: usize,
    /// The original text. `text` is the normalized version that is parsed, and has the same line numbers.
    written: String,
    text: String,
    /// Where [`NO_SETTINGS`] was inserted, in the order of the text.
    inserted: Vec<Location>,
    nodes: Vec<Node>,
    /// The first node of each path.
    by_path: BTreeMap<String, usize>,
}

impl Document<'_> {
    /// Finds the fields of `text`.
    fn scan(&mut self, weight: &mut ExpandedSize) -> Result<(), Problem> {
        let placed = |this: &Self, (at, error): (Location, ScanError)| {
            this.placed(at, String::new(), error.to_string())
        };
        let mut found = scan(&self.text, weight).map_err(|error| placed(self, error))?;
        if !found.respelled.is_empty() {
            self.text = replaced(&self.text, &found.respelled);
            found = scan(&self.text, &mut ExpandedSize::default()).map_err(|error| placed(self, error))?;
        }
        self.nodes = found.nodes;
        self.by_path = self.nodes.iter().enumerate().rev().map(|(n, node)| (node.path.clone(), n)).collect();
        Ok(())
    }

    /// Appends `.0` to the unquoted integers that kubectl reads as floats. The YAML library would read `09` as a
    /// string, and reject an integer that needs more than 64 bits.
    fn respell_floats(&mut self) -> Result<(), Problem> {
        let is_float = |source: &str| {
            let digits = source.strip_prefix(['-', '+']).unwrap_or(source);
            let is_invalid_octal = digits.starts_with('0') && digits.contains(['8', '9']);
            let fits = source.parse::<i64>().is_ok() || source.parse::<u64>().is_ok();
            !digits.is_empty() && digits.bytes().all(|c| c.is_ascii_digit()) && (is_invalid_octal || !fits)
        };
        let edits: Vec<(Range<usize>, String)> = (self.nodes.iter())
            .filter(|node| {
                matches!(&node.shape, Shape::Single(value)
                    if is_float(value) && self.text.get(node.bytes.clone()) == Some(value))
            })
            .map(|node| (node.bytes.end..node.bytes.end, ".0".to_owned()))
            .collect();
        if edits.is_empty() {
            return Ok(());
        }
        self.text = replaced(&self.text, &edits);
        self.scan(&mut ExpandedSize::default())
    }

    /// Reads the document with every plain scalar as a string. YAML would turn the plug `010` into a number.
    pub(crate) fn read_as_written<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        let edits: Vec<(Range<usize>, String)> = (self.nodes.iter())
            .filter_map(|node| match &node.shape {
                Shape::Single(value) if self.text.get(node.bytes.clone()) == Some(value) => {
                    Some((node.bytes.clone(), serde_json::Value::from(value.as_str()).to_string()))
                }
                _ => None,
            })
            .collect();
        // The text as written has the right locations for errors.
        self.read::<T>()?;
        deserialize(&replaced(&self.text, &edits)).map_err(|error| self.explain(&error, place(&error)))
    }

    /// Allows bare keywords in these lists, so that `- noLostWrites` is parsed as `- noLostWrites: {}`.
    pub(crate) fn allow_bare_words(&mut self, lists: &[&str]) -> Result<(), Problem> {
        let is_bare = |node: &&Node| {
            let list =
                node.path.strip_suffix(']').and_then(|path| path.rsplit('.').next()?.split('[').next());
            let is_word = |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphabetic());
            list.is_some_and(|list| lists.contains(&list))
                && matches!(&node.shape, Shape::Single(word) if is_word(word))
                && self
                    .text
                    .get(node.bytes.clone())
                    .is_some_and(|word| is_word(word.trim_matches(['"', '\''])))
        };
        let bare: Vec<&Node> = self.nodes.iter().filter(is_bare).collect();
        if bare.is_empty() {
            return Ok(());
        }
        let edits: Vec<_> =
            bare.iter().map(|node| (node.bytes.end..node.bytes.end, NO_SETTINGS.into())).collect();
        self.inserted = bare.iter().map(|node| node.end).collect();
        self.text = replaced(&self.text, &edits);
        self.scan(&mut ExpandedSize::default())
    }

    fn node(&self, path: &str) -> Option<&Node> {
        self.nodes.get(*self.by_path.get(path)?)
    }

    /// Rejects a document of a different kind early, because all of its fields would be unknown. A misspelled
    /// kind is reported later, with the other problems.
    pub(crate) fn expect_kind(&self, expected: &str) -> Result<(), Problem> {
        let Some(Shape::Single(kind)) = self.node("kind").map(|node| &node.shape) else { return Ok(()) };
        let is_name = kind.chars().all(|c| c.is_ascii_alphanumeric()) && !kind.is_empty();
        if !is_name || !similar(kind, [expected]).is_empty() {
            return Ok(());
        }
        let article = |kind: &str| if kind.starts_with(['A', 'E', 'I', 'O', 'U']) { "an" } else { "a" };
        let suggested_fix = match kind.as_str() {
            "Acceptance" => format!(": run it with `{}`", Remedy::Accept(self.file.into())),
            "Experiment" => format!(": run it with `{}`", Remedy::RunFile(self.file.into())),
            "Application" => ": pass it with --app, together with the experiments to run".to_owned(),
            "KnownIssues" => ": pass it with --known-issues".to_owned(),
            "PowerDriver" => ": pass it with --driver".to_owned(),
            "AcceptedRisks" => ": pass it with --accept-risks".to_owned(),
            _ => String::new(),
        };
        Err(self.problem(
            "kind",
            format!("this is {} {kind}, not {} {expected}{suggested_fix}", article(kind), article(expected)),
        ))
    }

    /// Reads the document, up to the first problem.
    pub(crate) fn read<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        deserialize(&self.text).map_err(|error| match self.cause() {
            Some(cause) => cause,
            None if self.nodes.is_empty() => Problem::of_file(self.file, "the file is empty"),
            None => self.explain(&error, place(&error)),
        })
    }

    /// Finds a Unicode look-alike of a YAML syntax character. If parsing fails, this is reported as the root
    /// cause.
    pub(crate) fn cause(&self) -> Option<Problem> {
        (1..).zip(self.written.lines()).find_map(|(line, source)| {
            let (column, what) = text::look_alike_in_syntax(source)?;
            let line = line + self.lines_before;
            let source = self.quotable(source);
            Some(Problem { line, column, source, ..Problem::of_file(self.file, format!("this is {what}")) })
        })
    }

    /// Reads one field by itself and returns its problem, if the document has the field.
    pub(crate) fn check<T: DeserializeOwned>(&self, path: &str) -> Option<Problem> {
        let node = self.node(path).filter(|node| !matches!(node.shape, Shape::Empty | Shape::Other))?;
        let value = self.text.get(node.bytes.clone())?;
        let before = node.value_at.1.saturating_sub(1);
        // The first of several lines needs its indentation.
        let indent = if value.contains('\n') && !value.starts_with(['{', '[']) { before } else { 0 };
        let error = deserialize::<T>(&format!("{}{value}", " ".repeat(indent))).err()?;
        let (line, column) = place(&error);
        let at = match line {
            0 | 1 => (node.value_at.0, column + before - indent),
            _ => (node.value_at.0 + line - 1, column),
        };
        // Ignore errors that come from parsing the field alone, such as an alias whose anchor is elsewhere.
        let needs_context = matches!(error, Error::UnknownAnchor { .. } | Error::ExternalMessage { .. });
        (!needs_context).then(|| self.explain(&error, at))
    }

    /// Reports each field named `key` that selects a variant of `T` but omits the variant's value. The YAML
    /// library would use the next field's name as the value.
    pub(crate) fn words_without_value<T: DeserializeOwned>(&self, key: &str) -> Vec<Problem> {
        let named = self.nodes.iter().filter(|node| node.path.rsplit('.').next() == Some(key));
        let lacking = named.filter_map(|node| {
            let Shape::Single(word) = &node.shape else { return None };
            let is_word = word.chars().all(|c| c.is_ascii_alphabetic());
            let takes_one =
                || ["1", "1s"].iter().any(|value| deserialize::<T>(&format!("{{{word}: {value}}}")).is_ok());
            let message = || format!("`{word}` needs a value: write `{key}: {{{word}: …}}`");
            (is_word && takes_one()).then(|| self.placed(node.value_at, node.path.clone(), message()))
        });
        lacking.take(limits::PROBLEMS + 1).collect()
    }

    /// Whether the document has a field at `path`.
    pub(crate) fn has(&self, path: &str) -> bool {
        self.node(path).is_some()
    }

    /// The text of the scalar at `path`, before YAML turns it into a number or a Boolean.
    pub(crate) fn scalar(&self, path: &str) -> Option<&str> {
        match &self.node(path)?.shape {
            Shape::Single(text) => Some(text),
            _ => None,
        }
    }

    /// Whether nothing follows the field at `path`, not even `null`.
    pub(super) fn is_blank(&self, path: &str) -> bool {
        self.node(path).is_some_and(|node| {
            node.shape == Shape::Empty && !matches!(self.text.get(node.bytes.clone()), Some("null" | "~"))
        })
    }

    /// The line of each field in the file, by its path.
    pub(super) fn lines(&self) -> BTreeMap<String, usize> {
        self.by_path.iter().map(|(path, n)| (path.clone(), self.nodes[*n].at.0 + self.lines_before)).collect()
    }

    /// The paths of the entries of the map at that path.
    pub(crate) fn entries(&self, path: &str) -> impl Iterator<Item = &str> {
        let paths = self.nodes.iter().map(|node| node.path.as_str());
        paths.filter(move |entry| entry.rsplit_once('.').is_some_and(|(map, _)| map == path))
    }

    /// The length of the list at that path.
    pub(crate) fn items(&self, path: &str) -> usize {
        (0..).take_while(|n| self.node(&format!("{path}[{n}]")).is_some()).count()
    }

    /// Creates a problem for the field at `path`. If the field is missing, the location is its nearest
    /// ancestor.
    pub(crate) fn problem(&self, path: &str, message: impl Display) -> Problem {
        let enclosing = path.rmatch_indices(['.', '[']).map(|(cut, _)| &path[..cut]);
        let found = std::iter::once(path).chain(enclosing).find_map(|known| self.node(known));
        self.placed(found.map_or((0, 0), |node| node.at), path.to_owned(), message.to_string())
    }

    /// Creates a problem, and maps its location from the normalized text back to the file.
    fn placed(&self, (line, mut column): Location, field: String, mut message: String) -> Problem {
        for (_, inserted) in self.inserted.iter().filter(|(other, _)| *other == line) {
            column -= column.saturating_sub(*inserted).min(NO_SETTINGS.len());
        }
        if message.chars().count() > 3 * MESSAGE_END {
            let all: Vec<char> = message.chars().collect();
            message =
                all[..MESSAGE_END].iter().chain(&['…']).chain(&all[all.len() - MESSAGE_END..]).collect();
        }
        let source = line.checked_sub(1).and_then(|n| self.written.lines().nth(n)).unwrap_or_default();
        // Mention a look-alike only if the message quotes it, possibly escaped. Syntax errors quote nothing,
        // so any nearby look-alike counts.
        let is_involved = |c: &char| {
            let is_quoted = message.contains(*c) || message.contains(&c.escape_debug().to_string());
            !c.is_ascii() && (field.is_empty() || is_quoted)
        };
        let nearby = source.chars().skip(column.saturating_sub(MESSAGE_END)).take(2 * MESSAGE_END);
        if let Some(what) = nearby.filter(is_involved).find_map(text::look_alike) {
            message += &format!("{} This line has {what}", if message.ends_with('?') { "" } else { "." });
        }
        let is_private =
            |key: &str| is_secret_name(key) || ["data", "stringData", "headers", "set"].contains(&key);
        if let Some(value) =
            self.scalar(&field).filter(|value| value.len() > SHORT && field.split('.').any(is_private))
        {
            message = message.replace(value, HIDDEN);
        }
        let line = if line == 0 { 0 } else { line + self.lines_before };
        Problem { file: self.file.to_owned(), line, column, field, message, source: self.quotable(source) }
    }

    /// A line for an error message. It is empty if the document may have secrets, because any line may be part of one.
    fn quotable(&self, line: &str) -> String {
        const SIGNS: [&str; 7] =
            ["Secret", "secret", "stringData", "PowerDriver", "headers", "command", "set:"];
        let is_private: bool =
            SIGNS.iter().any(|sign| self.written.contains(sign)) || Secrets::default().hide(line) != line;
        if is_private { String::new() } else { line.to_owned() }
    }

    /// Converts an error of the YAML library at the location `at` into a problem.
    fn explain(&self, error: &Error, at: Location) -> Problem {
        let is_inside =
            |node: &&Node| node.at == at || node.value_at == at || (node.at <= at && at < node.end);
        let inside = self.nodes.iter().rev().find(is_inside);
        let field = inside.map(|node| node.path.clone()).unwrap_or_default();
        let message = wording::value(error, inside);
        if let (Error::SerdeMissingField { .. }, Some(node)) = (error, inside) {
            // The library points to the `{` of the map, or else to its first field.
            let end: usize =
                if node.value_at == at { field.len() } else { field.rfind(['.', '[']).unwrap_or(0) };
            return self.problem(&field[..end], message);
        }
        let empty = inside.filter(|node| node.shape == Shape::Empty);
        self.placed(empty.map_or(at, |node| node.at), field, message)
    }
}

fn deserialize<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    deserialize_as(text, false)
}

fn deserialize_as<T: DeserializeOwned>(text: &str, as_kubectl: bool) -> Result<T, Error> {
    // The scan has applied recoup's own limits; the library's must not be lower.
    let budget = serde_yaml::budget! {
        max_depth: limits::NESTING,
        max_aliases: limits::VALUES,
        max_anchors: limits::VALUES,
        max_merge_keys: limits::VALUES,
        enforce_alias_anchor_ratio: false,
    };
    let repeated = if as_kubectl { DuplicateKeyPolicy::LastWins } else { DuplicateKeyPolicy::Error };
    let options = serde_yaml::options! {
        with_snippet: false,
        emit_comments: false,
        budget: budget,
        legacy_octal_numbers: as_kubectl,
        duplicate_keys: repeated,
        // Generated files often quote numbers, as in `count: "2"`.
        coerce_quoted_scalars: true,
        reject_tagged_field_names: false,
    };
    serde_yaml::from_str_with_options(text, options)
}

fn place(error: &Error) -> Location {
    let number = |n: u64| usize::try_from(n).unwrap_or(0);
    error.location().map_or((0, 0), |location| (number(location.line()), number(location.column())))
}

/// Applies `edits` to `text`. The edits must be sorted by position.
fn replaced(text: &str, edits: &[(Range<usize>, String)]) -> String {
    let mut new = String::new();
    let mut done = 0;
    for (part, replacement) in edits {
        new.extend([&text[done..part.start], replacement]);
        done = part.end;
    }
    new + &text[done..]
}
