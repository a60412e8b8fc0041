//! Translates PowerfulSeal policies.

mod actions;
mod policy;
mod repeats;
mod steps;

pub use policy::{recognizes, translate};
