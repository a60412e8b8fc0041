//! The components' own metrics: readings, and which metrics moved during the fault.
//!
//! Counters and histograms are recorded as they are. What happened between two readings is their difference, so a missing
//! reading loses no event.

pub(crate) mod changes;
pub(crate) mod histogram;
pub(crate) mod readings;
