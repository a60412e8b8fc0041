//! Invariants: conditions that apply to every experiment, regardless of timing. One file per invariant; each says when
//! it cannot be checked.

pub(super) mod leadership;
pub(super) mod members;
pub(super) mod reads;
pub(super) mod watch;
pub(super) mod writes;
