//! What probes ask a cluster, a file for each kind of stream.

pub mod addresses;
pub mod attempt;
pub mod declared;
pub mod leases;
pub mod metrics;
pub mod node_prober;
pub mod wait;
pub mod watch;
pub mod writes;
