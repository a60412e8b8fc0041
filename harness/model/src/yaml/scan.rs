//! Scans a document before deserialization, to check its syntax and size limits and to locate each field.

use std::{collections::BTreeMap, ops::Range};

use serde_yaml::granit_parser::{self, Event, Options, Parser, ScalarStyle};

use super::{
    node::{Location, Node, Shape},
    text::straightened,
    wording,
};
use crate::{humanize, limits};

/// A field with a longer path uses its parent's path. This bounds memory use, because every node stores its
/// path.
const LONGEST_PATH: usize = 300;

/// The size of a document after expanding its aliases.
#[derive(Clone, Copy, Default)]
pub(super) struct ExpandedSize {
    values: usize,
    pub bytes: u64,
}

impl ExpandedSize {
    /// Whether the size exceeds a limit.
    pub fn is_excessive(self) -> bool {
        excess(self, 0).is_some()
    }
}

/// A document has invalid syntax or exceeds a limit.
#[derive(Debug, thiserror::Error)]
pub(super) enum ScanError {
    #[error("{}", wording::syntax(&.0.info()))]
    Syntax(#[source] Box<granit_parser::ScanError>),
    #[error("this alias is recursive: it is inside its own anchor")]
    RecursiveAlias,
    #[error("{}", wording::KEY)]
    ComplexKey,
    #[error("{}", wording::too_deep())]
    TooDeep,
    #[error(
        "with its YAML aliases expanded, the file has more than the limit of {} values: split it",
        limits::VALUES
    )]
    TooManyValues,
    #[error(
        "with its YAML aliases expanded, the file has more than the limit of {}: split it",
        humanize::bytes(limits::EXPANDED_BYTES)
    )]
    TooLarge,
}

/// The result of scanning a document.
#[derive(Default)]
pub(super) struct Scan {
    /// All values, in the order of the text.
    pub nodes: Vec<Node>,
    /// Keys and values that the YAML library needs in another spelling, each with its replacement.
    pub respelled: Vec<(Range<usize>, String)>,
}

/// A mapping or list that is being read.
struct Open {
    node: usize,
    anchor: usize,
    /// The size of everything before this mapping or list.
    before: ExpandedSize,
    count: usize,
    key: Option<(String, Location)>,
}

/// Scans a document and adds to `weight`, which all documents of a file share.
pub(super) fn scan(text: &str, weight: &mut ExpandedSize) -> Result<Scan, (Location, ScanError)> {
    let mut found = Scan::default();
    let mut open = Vec::<Open>::new();
    let mut anchors: BTreeMap<usize, ExpandedSize> = BTreeMap::new();
    let mut options = Options::default();
    options.set_emit_comments(false);
    for event in Parser::new_from_str_with_options(text, options) {
        let (event, span) = event.map_err(|error| {
            ((error.marker().line(), error.marker().col() + 1), ScanError::Syntax(Box::new(error)))
        })?;
        let start = (span.start.line(), span.start.col() + 1);
        let end = (span.end.line(), span.end.col() + 1);
        let bytes = span.start.byte_offset().unwrap_or(0)..span.end.byte_offset().unwrap_or(0);
        let one = ExpandedSize { values: 1, bytes: 0 };
        let (shape, anchor, own) = match &event {
            Event::SequenceStart { anchor_id: anchor, .. } => (Shape::List, *anchor, one),
            Event::MappingStart { anchor_id: anchor, .. } => (Shape::Fields, *anchor, one),
            Event::Scalar { value, style, anchor_id: anchor, tag, .. } => {
                let plain = matches!(style, ScalarStyle::Plain { .. });
                let own = ExpandedSize { bytes: value.len() as u64, ..one };
                let source = text.get(bytes.clone()).filter(|_| plain);
                let straight =
                    source.and_then(|source| straightened(source).or_else(|| quote_overflow(source)));
                found.respelled.extend(straight.map(|straight| (bytes.clone(), straight)));
                anchors.insert(*anchor, own);
                let shape = match value.as_ref() {
                    _ if tag.is_some() => Shape::Other,
                    "" | "~" | "null" if plain => Shape::Empty,
                    value => Shape::Single(value.to_owned()),
                };
                (shape, *anchor, own)
            }
            Event::Alias { anchor_id: anchor, .. } => match anchors.get(anchor) {
                Some(own) => (Shape::Other, 0, *own),
                None => {
                    return Err((start, ScanError::RecursiveAlias));
                }
            },
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                if let Some(Open { node, anchor, before, .. }) = open.pop() {
                    (found.nodes[node].end, found.nodes[node].bytes.end) = (end, bytes.end);
                    let values = weight.values - before.values;
                    let bytes = weight.bytes - before.bytes;
                    anchors.insert(anchor, ExpandedSize { values, bytes });
                }
                continue;
            }
            _ => continue,
        };
        let before = *weight;
        *weight = ExpandedSize { values: before.values + own.values, bytes: before.bytes + own.bytes };
        let opens = matches!(shape, Shape::List | Shape::Fields);
        if let Some(excess) = excess(*weight, open.len() + usize::from(opens)) {
            return Err((start, excess));
        }
        let mut path = String::new();
        let mut at = start;
        if let Some(parent) = open.last_mut() {
            let Node { path: above, shape: holder, .. } = &found.nodes[parent.node];
            if *holder == Shape::List {
                path = format!("{above}[{}]", parent.count);
                parent.count += 1;
            } else if let Some((key, key_at)) = parent.key.take() {
                path = if above.is_empty() { key } else { format!("{above}.{key}") };
                at = key_at;
            } else if opens {
                return Err((start, ScanError::ComplexKey));
            } else {
                parent.key = Some((if let Shape::Single(key) = shape { key } else { "?".to_owned() }, start));
                continue;
            }
            if path.len() > LONGEST_PATH {
                path = above.clone();
            }
        }
        if opens {
            open.push(Open { node: found.nodes.len(), anchor, before, count: 0, key: None });
        }
        found.nodes.push(Node { path, at, value_at: start, bytes, end, shape });
    }
    Ok(found)
}

/// Quotes a scalar that looks like a number but overflows `f64`, for example the commit hash `12e4567`. kubectl reads
/// such a scalar as a string, whereas the YAML library rejects it.
fn quote_overflow(scalar: &str) -> Option<String> {
    let overflows =
        scalar.contains(|c: char| c.is_ascii_digit()) && scalar.parse::<f64>().is_ok_and(f64::is_infinite);
    overflows.then(|| format!("\"{scalar}\""))
}

/// The limit that is exceeded, if any.
fn excess(weight: ExpandedSize, depth: usize) -> Option<ScanError> {
    if depth > limits::NESTING {
        Some(ScanError::TooDeep)
    } else if weight.values > limits::VALUES {
        Some(ScanError::TooManyValues)
    } else if weight.bytes > limits::EXPANDED_BYTES {
        Some(ScanError::TooLarge)
    } else {
        None
    }
}
