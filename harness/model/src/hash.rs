//! A hash that is the same on every machine and with every compiler, which the standard library's is not.

use crate::random::mixed;

/// The hash of `text`. Each `start` gives other hashes.
pub fn stable(start: u64, text: &str) -> u64 {
    text.bytes().fold(start, |hash, byte| mixed(hash ^ u64::from(byte)))
}
