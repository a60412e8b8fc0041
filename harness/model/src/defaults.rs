//! Default values for serde fields.

use serde::{Deserialize, Deserializer};

use crate::time::Span;

pub(crate) fn number<const N: u32>() -> u32 {
    N
}

pub(crate) fn seconds<const N: u64>() -> Span {
    Span::seconds(N)
}

pub(crate) fn is_one(number: &u32) -> bool {
    *number == 1
}

/// Treats an empty section, such as one that contains only comments, as if it were omitted.
pub(crate) fn if_empty<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    section: D,
) -> Result<T, D::Error> {
    Option::deserialize(section).map(Option::unwrap_or_default)
}
