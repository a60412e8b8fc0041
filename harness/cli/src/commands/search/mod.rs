//! The parts that `recoup check` and `recoup explore` share.

pub(super) mod jobs;
pub(super) mod progress;
