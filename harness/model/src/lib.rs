//! Suite files, plans, events and results, as data and pure functions.
//!
//! Each module uses only those above it in this table.
//!
//! | Module | Content |
//! | --- | --- |
//! | `stats` | Statistical formulas |
//! | `cluster` | Nodes, settings, observations and API clients |
//! | `yaml` | Reading and writing YAML, with error locations |
//! | `state` | Rule names, canaries and known issues |
//! | `history` | The recorded fields of objects |
//! | `actions` | Operations on a node, the API or a driver |
//! | `faults`, `probes`, `streams` | One file for each fault, probe and stream type |
//! | `suite` | The format of suite files |
//! | `plan` | A validated variant, with its requirements and predictions |
//! | `schedule` | Which nodes a run takes away, and the consents and guards for that |
//! | `result`, `record` | The types in `results.json`, and the events of a run |
//! | `trials` | Repetitions, comparisons and baseline files |

pub mod acceptance;
pub mod actions;
pub mod cluster;
pub mod credentials;
mod defaults;
pub mod faults;
pub mod hash;
pub mod history;
pub mod limits;
pub mod objective;
pub mod plan;
pub mod power_driver;
pub mod probes;
pub mod record;
pub mod remedy;
pub mod result;
pub mod schedule;
pub mod secrets;
pub mod similar;
pub mod state;
pub mod stats;
pub mod streams;
pub mod suite;
pub mod trials;
pub mod upgrade;
pub mod yaml;

pub use recoup_action::{
    action, await_process, canary, humanize, impairment, maintenance, quantity, random, relay, snapshot, time,
};
