//! kind clusters, which recoup manages through the `kind` binary and the Docker API.

mod audit;
mod balancer;
mod balancer_image;
mod cleanup_partial;
mod command;
mod config;
mod configuration;
mod connect;
mod crash_loop;
mod creation;
mod deadlines;
mod dns;
mod doctor;
#[cfg(test)]
mod example;
mod first_workload;
mod local_image;
mod name;
mod network;
mod node_image;
mod nodes;
mod ownership;
mod power;
pub mod processors;
mod provider;
mod ready;
mod recovery;
mod release;
mod reuse;
mod runtime_use;
mod workload_image;

pub use doctor::{Check, doctor, room_for};
pub use node_image::{Version, Versions};
pub use provider::KindProvider;
pub use release::find_release;
pub use workload_image::Archive;

pub use crate::docker::host as docker_host;
use crate::{
    agent,
    docker::{self, containers, lock},
};
