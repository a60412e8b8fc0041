//! The cluster under test: its nodes, its settings, and the observations that probes can make.

pub mod accepted_risks;
pub mod application;
pub mod capacity;
pub mod client;
pub mod configuration;
mod data_hash;
pub mod digest;
pub mod discovery;
mod fields;
pub mod function;
pub mod image;
pub mod inventory;
pub mod json;
pub mod lock;
pub mod membership;
pub mod metrics;
mod name;
pub mod objects;
pub mod observation;
pub mod ports;
pub mod quorum;
pub mod redaction;
pub mod request;
pub mod risk;
pub mod safeguard;
pub mod topology;
pub mod workloads;
