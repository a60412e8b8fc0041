//! `recoup check`: learns how an application behaves, plans trials for it, and confirms the trials that fail.
//!
//! - An *exercise* is a sequence of user actions, such as creating and deleting a custom resource.
//! - A *trial* runs the exercise under one fault, such as HTTP 500 for `create deployments`.
//! - A *finding* is a symptom that appears in a trial's first pass, and again in a confirmation run.
//!
//! This crate neither runs nor judges experiments: [`TestEnvironment`] runs the plans, and `recoup_judge` reports the
//! symptoms. Every tolerance is therefore part of a plan's assertions, and also applies when a finding is
//! replayed.
//!
//! `learn` builds an `AppModel` from runs without faults, `catalogue` derives trials from it, `plans` turns each
//! trial into a plan, and `search` runs the plans.
//!
//! Each `CheckWorker` has its own cluster, because two copies of an operator would repair each other's objects. The
//! workers share only the `SearchState`. Simulated operands are bound to a node name without a Node object, because a
//! fake Node would attract DaemonSet pods and affect health checks.

mod advice;
mod app_model;
mod catalogue;
mod environment;
mod files;
mod learn;
mod manifests;
mod plans;
mod pruning;
mod rbac;
mod search;
mod services;
mod trial;

pub use app_model::{AppModel, NoPods, Ownership};
pub use environment::{ExperimentRun, LogLine, Progress, TestEnvironment};
pub use search::{Check, Limits, misspelled_type};
