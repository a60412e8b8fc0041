//! The clusters that experiments run on. A [`Provider`] supplies a [`Cluster`]. There are three providers:
//! [`kind`], [`existing`] (any cluster with a kubeconfig) and [`sim`] (a simulation).
//!
//! Each provider lists its capabilities, and recoup skips experiments that need others. The CLI and the library both
//! choose a provider through [`select`].
//!
//! `Provider` and `Cluster` combine smaller traits, one for each capability:
//!
//! | Trait | Supertrait | Purpose |
//! | --- | --- | --- |
//! | `Provider` | `ClusterAccess` | Locks and reaches a cluster by name, even an unhealthy one. |
//! | | `ClusterRecovery` | Removes what a killed run left behind. |
//! | `Cluster` | `Observer` | Performs the requests of streams. |
//! | | `Nodes`, `Objects` | Act on nodes and on API objects. |
//! | | `Fixtures` | Installs echo pods, sender pods and images. |
//! | | `ClusterHealth` | Reports the cluster's current problems. |
//! | | `WriteHistory` | Reads back writes for the invariants. |
//! | | `LoadGenerator` | Sends request loads. |
//!
//! The two real providers share `clusters/kubernetes`. They differ in how they implement `Hosts`: `kind` reaches
//! nodes through Docker, and `existing` through privileged pods.

mod actions;
mod added_nodes;
pub mod agent;
pub mod application;
pub mod cluster;
mod docker;
pub mod driver;
mod error;
pub mod existing;
mod identity;
pub mod kind;
pub mod kind_config;
pub mod kubernetes;
mod load;
pub mod manifests;
pub mod operands;
pub mod ownership;
mod poll;
mod proc_stat;
pub mod profile;
pub mod provider;
pub mod select;
pub mod sim;
mod subprocess;

pub use actions::{Nodes, Objects, ResourceName};
pub use cluster::{
    Attempt, AuditedWrite, Cluster, ClusterHealth, Fixture, Fixtures, Observer, ReadBack, WatchCallback,
    WriteHistory,
};
pub use error::ClusterError;
pub use identity::ClusterIdentity;
pub use kubernetes::noting_resends;
pub use load::{LOAD_SETUP_TIMEOUT, LoadGenerator, LoadRequest, LoadSettings, LoadTarget, ServiceTarget};
pub use ownership::{ClusterLock, Holder, Note, NotedUndo};
pub use poll::Poll;
pub use profile::{LeaderElection, PROFILES, Profile, ProfileError, ProfileNode};
pub use provider::{
    ClusterAccess, ClusterCreation, ClusterRecovery, ClusterRequest, Discarded, ListedCluster, Progress,
    Provider,
};
pub use subprocess::run_until_exit;
