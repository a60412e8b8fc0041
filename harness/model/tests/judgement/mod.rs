//! Tests of verdicts on synthetic records.

mod balance;
mod common;
mod declared;
mod evidence;
mod gameday;
mod growth;
mod incidents;
mod ingress;
mod invariants;
mod judge;
mod late;
mod load;
mod membership;
mod mesh;
mod metrics;
mod not_run;
mod operations;
mod parties;
mod regressions;
mod requests;
mod retries;
mod run;
mod side_effects;
mod slowdown;
mod stalls;
mod watchers;
