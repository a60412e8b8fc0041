//! Runs experiments on a cluster: injects faults, probes, records, and undoes everything.

pub mod heal;
pub mod load;
pub mod observe;
pub mod overhead;
pub mod probes;
pub mod reader;
pub mod reaper;
pub mod recorder;
pub mod requirements;
pub mod runtime;
mod set_up_failures;
pub mod signals;
pub mod undo_log;

mod application;
mod audit;
mod await_process;
mod backoff;
mod context;
mod diagnostics;
mod error;
mod experiment;
mod flags;
mod gameday;
mod hashes;
mod in_flight;
mod leftovers;
mod lines;
mod perform;
mod remote;
mod restored;
mod session;
mod setup;
mod steps;
mod sync;
mod teardown;
mod undo;
mod watchers;
mod writer;

pub use error::EngineError;
pub use flags::{FLAGS_LIFE, describe_flags};
pub use lines::EVENTS;
pub use recorder::Listener;
pub use remote::RemoteControl;
pub use session::{Session, Settings, TRIES, profile_of_file};
pub use teardown::Teardown;
