//! Analyses the Prometheus metrics of the control plane components. A *reading* is one scrape of one
//! instance.
//!
//! Counters and histograms are recorded as cumulative values, so a missing reading loses no event.

pub(crate) mod changes;
pub(crate) mod histogram;
pub(crate) mod readings;
