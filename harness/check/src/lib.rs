//! `recoup check`: learns what an application does, writes experiments for it, and tells harm from correct behaviour.
//!
//! It runs nothing itself. Every experiment is the text of an ordinary suite file, which a [`Lab`] runs.

mod advice;
mod behaviour;
mod catalogue;
mod expectations;
mod harm;
mod knowledge;
mod lab;
mod learn;
mod manifests;
mod search;
mod services;
mod suite;
mod trial;
mod yaml;

pub use knowledge::Knowledge;
pub use lab::{Lab, Ran};
pub use search::{Check, Limits};
pub use yaml::slug;
