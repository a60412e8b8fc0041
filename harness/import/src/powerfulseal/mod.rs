//! Policies of PowerfulSeal.

mod actions;
mod policy;
mod steps;

pub use policy::{recognizes, translate};
