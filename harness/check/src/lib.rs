//! `recoup check`: learns what an application does, plans trials for it, and repeats those that do harm.
//!
//! It neither runs nor judges anything. A [`Lab`] runs its plans, and the model's judge says what is harm. Whatever is
//! excused is therefore in a plan's assertions, and so in its replay.

mod advice;
mod catalogue;
mod files;
mod knowledge;
mod lab;
mod learn;
mod manifests;
mod plans;
mod pruning;
mod rbac;
mod search;
mod services;
mod trial;

pub use knowledge::{Knowledge, NoPods, Ownership};
pub use lab::{Lab, LogLine, Progress, Ran};
pub use search::{Check, Limits, misspelled_type};
