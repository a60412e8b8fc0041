//! Tests of verdicts on synthetic records.

mod balance;
mod bystanders;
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
mod run;
mod slowdown;
mod spoiled;
mod stalls;
mod watchers;
