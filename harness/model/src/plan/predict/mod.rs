//! Predicts when milestones are reached, from the cluster's settings.
//!
//! Every formula is a sum, and each term has a source: a cluster setting, a constant in a component, a value
//! from the experiment, or an allowance. Some milestones have no formula.

mod allowance;
mod api;
mod context;
mod data_plane;
mod election;
mod milestones;
mod node;
mod raft;
mod restart;
mod sum;

pub use milestones::{DEFAULT_MINOR, Prediction, has_formula, predict, unpredicted};
