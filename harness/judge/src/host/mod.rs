//! Decides which failures the cluster's host explains.
//!
//! Each condition that does not hold states a [`Failure`]: a wrong result, or lateness during an interval. [`Host`]
//! has the periods of CPU contention, and [`Host::explains`] is the only function that compares the two.
//! [`Attribution`] makes an explained failure inconclusive, and reports the host as the first reason.
//!
//! The default is a wrong result, so a new assertion is never excused by accident. Three callers use `Host::explains`
//! before `Attribution` does: a running experiment to decide whether it should wait longer, a state rule before it
//! matches a late case with the known issues, and the comparison with a baseline file before it counts a regression.
//!
//! `HostLoad` in `cluster/capacity.rs` defines a host that is too small. The judge applies it to the measured
//! baseline. The probes' rates and the default of `--jobs` apply it to an estimate from the number of nodes.

mod attribution;
mod contention;
mod failure;

pub(crate) use attribution::Attribution;
pub(crate) use contention::Host;
pub(crate) use failure::Failure;
