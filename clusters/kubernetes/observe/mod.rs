//! What probes ask a cluster, a file for each kind of stream.

pub mod attempt;
pub mod metrics;
pub mod node_prober;
pub mod watch;
pub mod writes;
