//! Access to nodes that are local Docker containers. Both the kind and the kubeconfig provider use it.

mod agent;
pub mod boot;
pub mod containers;
mod engine;
pub mod lock;
mod pipe;
pub mod pod_commands;

pub use engine::{ContainerRun, Docker, EXEC_LIMIT, Stdin, failed, host, succeeded};
