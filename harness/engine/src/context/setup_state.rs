//! The things that an experiment has installed, and the policy for removing them.

use std::sync::{Arc, OnceLock};

use recoup_clusters::application::Application;

use crate::{canaries::Canaries, setup::stand_ins::StandIns};

/// How a setup is removed.
#[derive(Clone, Copy)]
pub struct CleanupPolicy {
    /// Leave the setup in place if the experiment does not pass.
    pub keeps_failed: bool,
    /// Also delete the Secrets, ConfigMaps and Leases that the application created. This is safe only if the
    /// application is the proxy's only client.
    pub deletes_application_state: bool,
}

/// The application, canaries and local processes of an experiment. Clones share the state.
#[derive(Clone)]
pub struct SetupState {
    application: Arc<OnceLock<Arc<dyn Application>>>,
    canaries: Arc<OnceLock<Canaries>>,
    stand_ins: StandIns,
    cleanup: CleanupPolicy,
    left_in_place: Arc<OnceLock<()>>,
}

impl SetupState {
    /// Creates the state for an experiment. `stand_ins` belong to the session.
    pub fn new(stand_ins: StandIns, cleanup: CleanupPolicy) -> SetupState {
        SetupState {
            application: Arc::default(),
            canaries: Arc::default(),
            stand_ins,
            cleanup,
            left_in_place: Arc::default(),
        }
    }

    /// The user's application, once the plan's manifests are loaded. A simulated cluster has none.
    pub fn application(&self) -> Option<&Arc<dyn Application>> {
        self.application.get()
    }

    /// Sets the application, unless it is already set.
    pub fn init_application(&self, init: impl FnOnce() -> Arc<dyn Application>) {
        self.application.get_or_init(init);
    }

    /// The canaries, once their nodes are chosen.
    pub(crate) fn canaries(&self) -> Option<&Canaries> {
        self.canaries.get()
    }

    /// Sets the canaries, unless they are already set, and returns them.
    pub(crate) fn init_canaries(&self, init: impl FnOnce() -> Canaries) -> &Canaries {
        self.canaries.get_or_init(init)
    }

    /// The parts of the setup that run on this host.
    pub fn stand_ins(&self) -> &StandIns {
        &self.stand_ins
    }

    /// The policy for removing the setup.
    pub fn cleanup(&self) -> CleanupPolicy {
        self.cleanup
    }

    /// Remembers that objects of the setup stay on the cluster after the experiment.
    pub fn mark_left_in_place(&self) {
        self.left_in_place.get_or_init(|| ());
    }

    /// Returns whether [`SetupState::mark_left_in_place`] was called.
    pub fn is_left_in_place(&self) -> bool {
        self.left_in_place.get().is_some()
    }
}
