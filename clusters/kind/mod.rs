//! Real clusters of Docker containers, through the `kind` command and Docker's API.

mod agent;
mod audit;
mod balancer_image;
mod cleanup_partial;
mod command;
mod config;
mod configuration;
mod connect;
mod containers;
mod crash_loop;
mod deadlines;
mod docker;
mod doctor;
#[cfg(test)]
mod example;
mod first_workload;
mod local_image;
mod lock;
mod name;
mod network;
mod node_image;
mod nodes;
mod ownership;
pub mod processors;
mod provider;
mod ready;
mod runtime_use;
mod workload_image;

pub(crate) use agent::path as agent_path;
pub use agent::{hash, program as node_agent};
pub use docker::host as docker_host;
pub use doctor::{Check, doctor};
pub(crate) use lock::take_by_nodes;
pub use provider::KindProvider;
pub use workload_image::Archive;

/// Writes an executable for a test. Another process copies it into place: a child that another test's thread is
/// starting could inherit the open file, and running it would fail with "text file busy".
#[cfg(test)]
pub(crate) fn write_program(path: &std::path::Path, text: &str) {
    use std::os::unix::fs::PermissionsExt as _;
    let draft = path.with_extension("draft");
    std::fs::write(&draft, text).expect("written");
    std::fs::set_permissions(&draft, std::fs::Permissions::from_mode(0o755)).expect("executable");
    let copied = std::process::Command::new("cp").arg(draft).arg(path).status();
    assert!(copied.expect("cp runs").success());
}
