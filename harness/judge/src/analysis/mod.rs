//! Derives attempts, outages, states and times from the record of an experiment. The other modules turn these
//! into verdicts.

pub mod application;
pub mod attempt;
pub mod exercise;
pub(crate) mod history;
pub mod leftovers;
pub mod metrics;
pub(crate) mod milestone_time;
pub(crate) mod node_stall;
pub mod observer_stall;
pub mod outage;
pub mod outage_detector;
pub(crate) mod request_rows;
pub mod requests;
mod series;
pub(crate) mod state_rows;
pub(crate) mod states;
pub(crate) mod switched_off;
pub mod timeline;
pub(crate) mod track;
pub(crate) mod windows;
