//! The requests that probes send to a cluster, with one file for each stream type.

mod addresses;
mod attempt;
mod collection;
pub mod declared;
mod delivery;
pub mod functions;
mod last_known;
mod leases;
mod lists;
mod long_lived_watch;
pub mod metrics;
mod operations;
pub mod reads;
pub mod sender_client;
pub mod state;
pub mod substitutes;
mod wait;
pub mod watch;
mod workload;
pub mod writes;
