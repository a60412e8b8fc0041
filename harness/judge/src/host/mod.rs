//! Decides which failures the cluster's host explains.
//!
//! Each condition that does not hold states a [`Failure`]: a wrong result, or lateness during an interval. [`Host`]
//! has the periods of CPU contention, and [`Host::explains`] is the only function that compares the two.
//! [`Attribution`] makes an explained failure inconclusive, and reports the host as the first reason.

mod attribution;
mod contention;
mod failure;

pub(crate) use attribution::Attribution;
pub(crate) use contention::Host;
pub(crate) use failure::Failure;
