//! Reads YAML. No other module uses the YAML library.
//!
//! Every problem has its file, line, column and field, and says what is expected.

use std::{
    collections::BTreeSet,
    fmt::{self, Display},
};

use serde::de::DeserializeOwned;
use serde_yaml::granit_parser::{Event, Parser};

use super::API_VERSION;

/// A problem with a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// The file.
    pub file: String,
    /// Line, from 1; 0 if it is not known.
    pub line: usize,
    /// Column, from 1; 0 if it is not known.
    pub column: usize,
    /// The field's path, as in `spec.variants[0].steps[1].signal`; empty for the whole file.
    pub field: String,
    /// What is wrong, and what is expected.
    pub message: String,
    /// The line's text.
    pub source: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file)?;
        if self.line > 0 {
            write!(f, ":{}:{}", self.line, self.column)?;
        }
        if !self.field.is_empty() {
            write!(f, ": {}", self.field)?;
        }
        write!(f, ": {}", self.message)?;
        if self.line > 0 && !self.source.trim().is_empty() {
            let indent = " ".repeat(self.column.saturating_sub(1));
            write!(f, "\n  | {}\n  | {indent}^", self.source.trim_end())?;
        }
        Ok(())
    }
}

/// Why a suite, profile or version file was refused: all problems, sorted by line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
pub struct SuiteError(pub Vec<Problem>);

impl SuiteError {
    /// Fails if there are problems.
    pub(crate) fn check(mut problems: Vec<Problem>) -> Result<(), SuiteError> {
        problems.sort_by(|a, b| (&a.file, a.line, a.column).cmp(&(&b.file, b.line, b.column)));
        // Common settings are checked once per variant, so remove duplicates.
        let mut known = BTreeSet::new();
        problems.retain(|problem| known.insert(problem.clone()));
        if problems.is_empty() { Ok(()) } else { Err(SuiteError(problems)) }
    }
}

/// Reads one YAML document, up to the first problem.
pub fn parse<T: DeserializeOwned>(file: &str, text: &str) -> Result<T, SuiteError> {
    let options = serde_yaml::options! { with_snippet: false };
    serde_yaml::from_str_with_options(text, options).map_err(|error| {
        let places = Places::new(file, text);
        SuiteError(vec![places.explain(&error)])
    })
}

/// The place of each field of a file.
pub(crate) struct Places<'a> {
    file: &'a str,
    text: &'a str,
    nodes: Vec<Node>,
}

/// A value, with its key if it has one.
struct Node {
    path: String,
    /// Line and column of the entry: of its key, or of a list item's value.
    at: (usize, usize),
    /// Line and column of the value, and its first and last byte.
    value_at: (usize, usize),
    bytes: (usize, usize),
    /// Line and column of the entry's end.
    end: (usize, usize),
}

/// A mapping or list that is being read.
struct Open {
    path: String,
    node: usize,
    list: bool,
    count: usize,
    key: Option<(String, (usize, usize))>,
}

impl<'a> Places<'a> {
    /// Finds every field up to the first syntax error.
    pub(crate) fn new(file: &'a str, text: &'a str) -> Places<'a> {
        let mut nodes: Vec<Node> = Vec::new();
        let mut open: Vec<Open> = Vec::new();
        for event in Parser::new_from_str(text) {
            let Ok((event, span)) = event else { break };
            let start = (span.start.line(), span.start.col() + 1);
            let end = (span.end.line(), span.end.col() + 1);
            let bytes = (span.start.byte_offset().unwrap_or(0), span.end.byte_offset().unwrap_or(0));
            // Whether a list or a mapping begins; otherwise the value.
            let (container, scalar) = match &event {
                Event::SequenceStart(..) => (Some(true), String::new()),
                Event::MappingStart(..) => (Some(false), String::new()),
                Event::Scalar(value, ..) => (None, value.to_string()),
                Event::Alias(_) | Event::UnresolvedAlias(_) => (None, String::new()),
                Event::SequenceEnd | Event::MappingEnd => {
                    if let Some(node) = open.pop().and_then(|done| nodes.get_mut(done.node)) {
                        node.end = end;
                        node.bytes.1 = bytes.1;
                    }
                    continue;
                }
                _ => continue,
            };
            let mut path = String::new();
            let mut at = start;
            if let Some(parent) = open.last_mut() {
                if parent.list {
                    path = format!("{}[{}]", parent.path, parent.count);
                    parent.count += 1;
                } else if let Some((key, key_at)) = parent.key.take() {
                    path = if parent.path.is_empty() { key } else { format!("{}.{key}", parent.path) };
                    at = key_at;
                } else {
                    parent.key = Some((scalar, start));
                    continue;
                }
            }
            nodes.push(Node { path: path.clone(), at, value_at: start, bytes, end });
            if let Some(list) = container {
                open.push(Open { path, node: nodes.len() - 1, list, count: 0, key: None });
            }
        }
        Places { file, text, nodes }
    }

    /// A problem with the field of that path, placed at the nearest enclosing field in the file.
    pub(crate) fn problem(&self, path: &str, message: impl fmt::Display) -> Problem {
        let mut known = path;
        let found = loop {
            if let Some(node) = self.nodes.iter().find(|node| node.path == known) {
                break Some(node.at);
            }
            match known.rfind(['.', '[']) {
                Some(cut) => known = &known[..cut],
                None => break None,
            }
        };
        self.placed(found.unwrap_or((0, 0)), path.to_owned(), message.to_string())
    }

    /// Reads one field by itself and returns its problem, if the file has the field.
    pub(crate) fn check<T: DeserializeOwned>(&self, path: &str) -> Option<Problem> {
        let node = self.nodes.iter().find(|node| node.path == path)?;
        let value = self.text.get(node.bytes.0..node.bytes.1)?;
        // Padding keeps lines and columns as they are in the whole file.
        let lines = "\n".repeat(node.value_at.0.saturating_sub(1));
        let padded = format!("{lines}{}{value}", " ".repeat(node.value_at.1.saturating_sub(1)));
        let options = serde_yaml::options! { with_snippet: false };
        match serde_yaml::from_str_with_options::<T>(&padded, options) {
            Ok(_) | Err(serde_yaml::Error::UnknownAnchor { .. }) => None,
            Err(error) => Some(self.explain(&error)),
        }
    }

    /// The length of the list at that path.
    pub(crate) fn items(&self, path: &str) -> usize {
        (0..).take_while(|n| self.nodes.iter().any(|node| node.path == format!("{path}[{n}]"))).count()
    }

    fn placed(&self, at: (usize, usize), field: String, message: String) -> Problem {
        let source =
            at.0.checked_sub(1).and_then(|n| self.text.lines().nth(n)).unwrap_or_default().to_owned();
        Problem { file: self.file.to_owned(), line: at.0, column: at.1, field, message, source }
    }

    /// Turns the library's error into a problem.
    fn explain(&self, error: &serde_yaml::Error) -> Problem {
        let error = error.without_snippet();
        let at = error.location().map_or((0, 0), |location| {
            let number = |n: u64| usize::try_from(n).unwrap_or(0);
            (number(location.line()), number(location.column()))
        });
        let inside = self.nodes.iter().rev().find(|node| node.at <= at && (at < node.end || node.at == at));
        let field = inside.map(|node| node.path.clone()).unwrap_or_default();
        let message = match error {
            serde_yaml::Error::SerdeUnknownField { field, expected, .. } => {
                format!("unknown field `{field}`; {}", choices(field, expected))
            }
            serde_yaml::Error::SerdeUnknownVariant { variant, expected, .. } => {
                format!("unknown value `{variant}`; {}", choices(variant, expected))
            }
            serde_yaml::Error::SerdeMissingField { field, .. } => format!("the field `{field}` is missing"),
            serde_yaml::Error::SerdeInvalidType { unexpected, expected, .. }
            | serde_yaml::Error::SerdeInvalidValue { unexpected, expected, .. } => {
                format!("unexpected {unexpected}; expected {expected}")
            }
            serde_yaml::Error::DuplicateMappingKey { key, .. } => {
                format!("duplicate field `{}`", key.as_deref().unwrap_or_default())
            }
            serde_yaml::Error::Eof { .. } if self.nodes.is_empty() => "the file is empty".to_owned(),
            serde_yaml::Error::MultipleDocuments { .. } => {
                "a second document begins here; write it to a file of its own".to_owned()
            }
            other => advise(bare(&other.to_string())),
        };
        if let (serde_yaml::Error::SerdeMissingField { .. }, Some(node)) = (error, inside)
            && node.value_at != at
        {
            // The library points to the last existing field; the problem belongs to the enclosing one.
            let parent = &field[..field.rfind(['.', '[']).unwrap_or(0)];
            return self.problem(parent, message);
        }
        self.placed(at, field, message)
    }
}

/// The library's message without the place at its end.
fn bare(message: &str) -> String {
    let first = message.lines().next().unwrap_or_default();
    match first.rfind(" at line ") {
        Some(cut) => first[..cut].trim_end_matches([',', ':']).to_owned(),
        None => first.to_owned(),
    }
}

/// Adds advice to those messages of the library that do not say what to change.
fn advise(message: String) -> String {
    const QUOTES: &str = "put the text in quotes";
    const INDENT: &str = "check the indentation of this line";
    const ADVICE: [(&str, &str); 9] = [
        ("mapping values are not allowed", "check the indentation, and quote text that contains `: `"),
        ("did not find expected key", INDENT),
        ("did not find expected '-'", INDENT),
        ("simple key expected ':'", "write `field: value`, with a space after the colon"),
        ("scanning a plain scalar, found a tab", "a line below begins with a tab: indent it with spaces"),
        ("tabs disallowed", "indent with spaces"),
        ("unexpected character", QUOTES),
        ("unknown anchor", QUOTES),
        ("invalid boolean", "write true or false"),
    ];
    match ADVICE.iter().find(|(part, _)| message.contains(part)) {
        Some((_, advice)) => format!("{message}; {advice}"),
        None => message,
    }
}

/// The expected values, and the one that was probably meant.
pub(crate) fn choices(given: &str, known: &[&str]) -> String {
    let near = known
        .iter()
        .map(|word| (strsim::levenshtein(&given.to_lowercase(), &word.to_lowercase()), *word))
        .filter(|(distance, word)| *distance <= 1 + word.len().min(given.len()) / 4)
        .min_by_key(|(distance, _)| *distance);
    let known: &str =
        if known.is_empty() { "nothing is allowed here" } else { &format!("expected {}", known.join(", ")) };
    match near {
        Some((_, word)) => format!("did you mean `{word}`? {known}"),
        None => known.to_owned(),
    }
}

/// Collects problems.
pub(crate) struct Findings<'a> {
    places: &'a Places<'a>,
    problems: Vec<Problem>,
}

impl<'a> Findings<'a> {
    pub(crate) fn new(places: &'a Places<'a>) -> Findings<'a> {
        Findings { places, problems: Vec::new() }
    }

    pub(crate) fn add(&mut self, path: impl AsRef<str>, message: impl Display) {
        self.problems.push(self.places.problem(path.as_ref(), message));
    }

    /// Adds a problem if the condition is true.
    pub(crate) fn refuse(&mut self, condition: bool, path: impl AsRef<str>, message: impl Display) {
        if condition {
            self.add(path, message);
        }
    }

    /// Checks the version and the kind of a file.
    pub(crate) fn check_header(&mut self, version: &str, kind: &str, expected: &str) {
        let message = format!("unknown version {version:?}; expected {API_VERSION:?}");
        self.refuse(version != API_VERSION, "apiVersion", message);
        let message = format!("unknown kind {kind:?}; expected {expected}");
        self.refuse(kind != expected, "kind", message);
    }

    pub(crate) fn into_problems(self) -> Vec<Problem> {
        self.problems
    }
}
