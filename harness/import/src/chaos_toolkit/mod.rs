//! Translates Chaos Toolkit experiments that use the chaostoolkit-kubernetes extension.

mod activities;
mod experiment;
mod values;

pub use experiment::{recognizes, translate};
