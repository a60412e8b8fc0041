//! The values of a document, and their places.

use std::ops::Range;

/// Line and column, from 1.
pub(super) type Place = (usize, usize);

/// A value, with its key if it has one.
pub(super) struct Node {
    pub path: String,
    /// The place of the entry: of its key, or of a list item's value.
    pub at: Place,
    /// The place of the value, and its bytes.
    pub value_at: Place,
    pub bytes: Range<usize>,
    /// The place of the entry's end.
    pub end: Place,
    pub shape: Shape,
}

/// What a value is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// Nothing, `~` or `null`.
    Empty,
    /// A word, a number or a text.
    Single(String),
    List,
    Fields,
    /// An alias, or a single value with a tag.
    Other,
}
