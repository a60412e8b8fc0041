//! The state shared by all parts of an experiment.
//!
//! All steps of an experiment share a `Context`. It holds the cluster, the recorder and the proxy. Six parts own the
//! remaining state:
//!
//! | Part | State |
//! | --- | --- |
//! | `Changes` | Changes to the cluster, and their undo actions |
//! | `ActiveFaults` | The faults that are in effect |
//! | `Targeting` | Random choices, and each step's target nodes |
//! | `Protection` | What the guards protect, on a cluster that recoup did not create |
//! | `SetupState` | The application, canaries and local processes |
//! | `Monitoring` | Probes and CPU measurements |
//!
//! Each step derives its random seed from its content. Removing one step therefore does not change the targets of the
//! others.

mod changes;
mod faults;
mod monitoring;
mod overlap;
pub(crate) mod protection;
mod setup_state;
mod targeting;

use std::{sync::Arc, time::Duration};

use recoup_clusters::{Cluster, ClusterError, Poll};
use recoup_model::{
    action::ActionReport, actions::Action, cluster::topology::NodeRole, faults::Step, record::event::Event,
};
use recoup_proxy::Proxy;
use tokio_util::sync::CancellationToken;

use self::changes::UndoStorage;
pub use self::{
    changes::Changes,
    faults::{ActiveFaults, ManualRepair},
    monitoring::Monitoring,
    protection::Protection,
    setup_state::{CleanupPolicy, SetupState},
    targeting::Targeting,
};
use crate::{
    canaries::Canaries,
    error::ExperimentError,
    interception::relays::Interception,
    record::recorder::{Listener, Recorder},
    undo::undo_log::{Entry, SETUP},
};

/// How long to wait for a cluster to become healthy. It may still be recovering from the previous experiment,
/// and the restart back-off of a killed static pod doubles each time:
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>.
const HEALTHY_WITHIN: Duration = Duration::from_secs(150);
/// Replaces [`HEALTHY_WITHIN`] after the run is cancelled, when the user is waiting for recoup to exit.
const HEALTHY_WITHIN_CANCELLED: Duration = Duration::from_secs(30);
const HEALTH_PERIOD: Duration = Duration::from_millis(500);

/// An experiment in progress. Clones share its state.
#[derive(Clone)]
pub struct Context {
    pub cluster: Arc<dyn Cluster>,
    pub recorder: Recorder,
    /// Cancelled to abort the experiment, for example on Ctrl-C.
    pub cancel: CancellationToken,
    /// Makes changes to the cluster, and undoes them.
    pub changes: Changes,
    /// The faults that are in effect.
    pub faults: ActiveFaults,
    /// The random choices and the targets of the steps.
    pub targeting: Targeting,
    /// What the guards protect. `None` on recoup's own clusters, and without a node event.
    pub protection: Option<Protection>,
    /// The application, canaries and local processes.
    pub setup: SetupState,
    /// The probes and CPU measurements.
    pub monitoring: Monitoring,
    /// Whether the previous experiment of the run has passed on the same cluster.
    pub follows_pass: bool,
    /// See [`recoup_model::cluster::capacity::SharedHost::idle_permille`].
    pub idle_permille: u32,
    /// The proxy that injects faults into API requests.
    pub proxy: Proxy,
    /// The relays that redirect clients to the proxy.
    pub interception: Interception,
}

impl Context {
    /// Returns the context for the last of `steps`, which has its own random number generator.
    pub fn for_step(&self, steps: &[Step]) -> Context {
        Context { targeting: self.targeting.for_step(steps), ..self.clone() }
    }

    /// Returns a context with its own faults and canaries, whose events stay in memory.
    pub(crate) fn detached(&self, canaries: Canaries, listener: Listener) -> Context {
        let recorder = self.recorder.detached(listener);
        let setup = SetupState::new(self.setup.stand_ins().clone(), self.setup.cleanup());
        setup.init_canaries(|| canaries);
        Context {
            changes: self.changes.with_recorder(recorder.clone()),
            recorder,
            setup,
            faults: ActiveFaults::default(),
            ..self.clone()
        }
    }

    /// Names of the nodes with a role, in the order of the fingerprint.
    pub fn nodes(&self, role: NodeRole) -> Vec<String> {
        self.cluster.fingerprint().with_role(role).map(|node| node.name.clone()).collect()
    }

    /// Waits for a limited time until the cluster is healthy. Returns the remaining problems.
    pub async fn wait_until_healthy(&self) -> Vec<String> {
        self.wait_until_healthy_for(HEALTHY_WITHIN).await
    }

    /// Like [`Context::wait_until_healthy`], with a shorter timeout.
    pub async fn wait_until_healthy_for(&self, timeout: Duration) -> Vec<String> {
        let poll = Poll::new(HEALTH_PERIOD, timeout);
        loop {
            let problems = self.cluster.health().await;
            let limit = if self.cancel.is_cancelled() { HEALTHY_WITHIN_CANCELLED } else { HEALTHY_WITHIN };
            if problems.is_empty() || !poll.at_most(limit).again().await {
                return problems;
            }
            tracing::debug!(?problems, "waiting for a healthy cluster");
        }
    }

    /// Records that a step begins, and remembers its target nodes.
    pub fn begin_step(
        &self,
        step: u32,
        key: &'static str,
        targets: &[String],
        description: String,
    ) -> StepContext {
        let targets = targets.to_vec();
        self.targeting.set_targets(step, targets.clone());
        self.recorder.record(Event::StepStarted { step, key: key.into(), targets, description });
        StepContext { context: self.clone(), step }
    }

    /// Writes an undo to the undo log and to the cluster. Call this before making the change. A node runs the
    /// undo by itself once `after` has elapsed, unless the deadline is cleared first.
    ///
    /// If people are expected to find a fault, its undo is not stored in the API, where it would reveal the
    /// fault.
    ///
    /// # Errors
    /// If the undo could not be stored. The caller must not make the change.
    pub fn register_undo(
        &self,
        step: u32,
        node: &str,
        undo: impl Into<Action>,
        after: Duration,
    ) -> impl Future<Output = Result<Entry, ExperimentError>> {
        let undo: Action = undo.into();
        let is_secret =
            self.faults.manual_repair().is_some() && step != SETUP && matches!(undo, Action::Api(_));
        let storage = if is_secret { UndoStorage::LogOnly } else { UndoStorage::LogAndCluster };
        self.changes.register_undo(step, node, undo, after, storage)
    }
}

/// A step in progress.
#[derive(Clone)]
pub struct StepContext {
    pub context: Context,
    /// The step's number, from 1.
    pub step: u32,
}

impl StepContext {
    /// Runs an action of this step's fault. See [`Changes::inject`].
    pub fn inject(
        &self,
        node: &str,
        action: Action,
    ) -> impl Future<Output = Result<ActionReport, ClusterError>> {
        self.context.changes.inject(self.step, node, action)
    }
}
