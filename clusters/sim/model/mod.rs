//! The model: a control plane that advances in ticks, without a clock of its own.
//!
//! Each read first advances it to the current time. At each tick every component does what is due, in a
//! fixed order, and observers draw no random numbers from the model: the same seed and the same actions give the same
//! history.

mod apiserver;
mod controllers;
mod error;
mod kubelet;
mod lease;
mod network;
mod process;
mod raft;
mod settings;
pub mod timing;
mod world;

pub use apiserver::{Connection, PORT, Request, failed};
pub use error::ActionError;
pub use kubelet::{Owner, Pod, Ready};
pub use lease::ELECTED;
pub use network::{Filter, Party};
pub use process::Running;
pub use raft::CLIENT;
pub use world::{Truth, World};
