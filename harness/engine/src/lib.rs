//! Runs experiments on a cluster: injects faults, probes, records, and undoes everything.

pub mod forwarding;
pub mod load;
pub mod runtime;
pub mod signals;

mod await_process;
mod batches;
mod canaries;
mod context;
mod error;
mod experiment;
mod go_panic;
mod interception;
mod pace;
mod perform;
mod probing;
mod record;
mod remote;
mod session;
mod setup;
mod steps;
mod sync;
mod undo;

pub use error::EngineError;
pub use experiment::requirements;
pub use probing::{observe, overhead, probes};
pub use record::{
    reader,
    recorder::{self, Listener},
};
pub use recoup_model::record::lines::EVENTS;
pub use remote::RemoteControl;
pub use session::{
    admission::Preview,
    settings::{Settings, TRIES, WorkerRole, profile_of_file},
    state::Session,
    teardown::Teardown,
    tries::Execution,
};
pub use setup::{
    flags::{FLAGS_LIFE, describe_flags},
    shared::SharedSetup,
};
pub use undo::{heal, reaper, undo_log};
