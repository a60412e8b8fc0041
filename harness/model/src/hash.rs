//! A hash that is stable across platforms and compiler versions, unlike the standard library's.

use crate::random::mixed;

/// Hashes `text`, using `start` as the seed.
pub fn stable(start: u64, text: &str) -> u64 {
    text.bytes().fold(start, |hash, byte| mixed(hash ^ u64::from(byte)))
}
