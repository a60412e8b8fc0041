//! Invariants: conditions that apply to every experiment, regardless of timing. Each file has one invariant,
//! and explains when it cannot be checked.

pub(crate) mod leadership;
pub(crate) mod members;
pub(crate) mod reads;
pub(crate) mod watch;
pub(crate) mod writes;
