//! The values of a document and their source locations.

use std::ops::Range;

/// Line and column, from 1.
pub(super) type Location = (usize, usize);

/// A value, with its key if it has one.
pub(super) struct Node {
    pub path: String,
    /// The location of the key, or of the value for a list item.
    pub at: Location,
    /// The location of the value. `bytes` is its byte range.
    pub value_at: Location,
    pub bytes: Range<usize>,
    /// The location of the end of the entry.
    pub end: Location,
    pub shape: Shape,
}

/// The YAML type of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// Nothing, `~` or `null`.
    Empty,
    /// A scalar.
    Single(String),
    List,
    Fields,
    /// An alias or a tagged scalar.
    Other,
}
