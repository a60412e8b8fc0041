//! Nodes that are Docker containers on this machine, whichever provider reaches their cluster.

mod agent;
pub mod containers;
mod engine;
pub mod lock;
mod pipe;
pub mod pod_commands;

pub use engine::{ContainerRun, Docker, EXEC_LIMIT, Stdin, failed, host, succeeded};
