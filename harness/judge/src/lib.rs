//! Computes the verdict of an experiment as a pure function of its record.
//!
//! # Design decisions
//!
//! **Each experiment has its own baseline.** Between experiments, recoup restarts kubelets and replaces pods. Without
//! a new baseline, the resulting disturbances would be attributed to the next fault.
//!
//! **Budgets come from settings, not from earlier results.** A prediction adds up the worst cases of timeouts and
//! other delays, so its upper bound is generous.
//!
//! **An application is compared with its own earlier state.** It needs as many ready pods as before the fault,
//! because a standby may be unready on purpose. recoup does not repair what an undo leaves broken, because deleting a
//! pod may destroy data. With `--app`, each reason belongs to the cluster, the application or both, which determines
//! `verdicts.cluster` and `verdicts.application`.
//!
//! **A risk fails nothing,** but an untested one keeps a cluster from being called highly available. The inspection cannot see everything, such as a virtual IP address that moves between
//! nodes. A risk is a cause only if the experiment included its event, and a function that it predicts failed. It
//! then also explains the functions that depend on that one. For example, a new pod cannot resolve a name while DNS
//! is down. An accepted risk excuses only the functions that it predicts.
//!
//! **Repetitions alternate between experiments.** With the order A, B, A, B, a host that slows down affects both
//! experiments equally.

pub mod analysis;
mod api_outage;
mod application;
mod assertion;
mod availability;
mod balance;
mod conclusion;
mod decision;
mod drain;
mod drained;
mod error;
mod evidence;
mod exercise;
mod experiment;
mod gameday;
mod growth;
mod host;
pub mod impacts;
mod invariants;
mod load;
mod mesh;
mod metric_changes;
mod milestone;
mod outcome;
mod partial_outage;
mod parties;
mod precondition;
mod process_return;
mod reaction;
mod regression;
mod requests;
mod risk_prediction;
mod risks;
pub mod run;
mod side_effects;
mod slowdown;
pub mod state;
mod stays_down;
mod steps;
mod suggested_fixes;
mod symptom;
mod unchanged;
mod unrelated_streams;

pub use conclusion::conclude;
pub use experiment::{LiveJudge, judge};
pub use gameday::UserImpact;
pub use symptom::{Symptom, SymptomKind};
