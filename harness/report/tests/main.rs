//! Tests of the reports.

mod availability;
mod brief;
mod check;
mod degraded;
mod exploration;
mod files;
mod fixtures;
mod html;
mod load;
mod recorded;
mod repeated;
#[path = "../../judge/tests/runs/mod.rs"]
mod runs;
mod state;
mod text;
mod verdict;
