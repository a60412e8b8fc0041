//! Experiments of Chaos Toolkit, with the activities of its extension for Kubernetes.

mod activities;
mod experiment;
mod values;

pub use experiment::{recognizes, translate};
