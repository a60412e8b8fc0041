//! The history of a cluster's objects, as the record stores it.
//!
//! The history contains only the fields that rules read. It has no annotations, environment variables or contents of
//! ConfigMaps, and it stores labels as hashes.

mod entry;
mod fields;
mod object;
mod pod;
mod quantity;
mod resource;
mod summary;

pub use entry::{HistoryEntry, Ownership};
pub use fields::{Budget, Controller, CronJob, Endpoints, Job, Node, Quota, Service, has_condition};
pub use object::{Fields, HasFields, Labels, ObjectState, Owner};
pub use pod::{Container, ContainerRole, Pod, PodPhase, RunState};
pub use quantity::{Amounts, parse_quantity};
pub use resource::{Resource, WatchTarget};
pub use summary::{COUNT, GroupFields, Summary, SummaryMember, TOUCHED};
