//! What the full preparation and that of a first pass share: applying the setup, and the result.

use recoup_clusters::{
    Fixture, Provider,
    manifests::{self, Programs},
};
use recoup_model::{
    action::Capability,
    actions::ApiAction,
    cluster::{discovery::Discovery, topology::NodeRole},
    plan::Plan,
};

use super::leftovers::Snapshots;
use crate::{
    context::Context,
    error::ExperimentError,
    interception,
    setup::{
        self,
        shared::{Reuse, SharedSetup},
    },
    undo::heal::{Own, heal_from_api},
};

/// A cluster whose preparation has succeeded.
#[derive(Default)]
pub(super) struct Ready {
    /// The echo pods.
    pub(super) fixture: Fixture,
    /// What the cluster offers.
    pub(super) discovery: Discovery,
    /// If flags were changed, the node snapshots from before that change.
    pub(super) snapshots: Option<Snapshots>,
    /// Whether a health check has just passed.
    pub(super) is_healthy: bool,
    /// Whether the host had almost no idle CPU time while recoup tried the cluster's functions.
    pub(super) was_saturated: bool,
}

/// Loads the plan's manifests, unless the caller already has, and applies the setup.
///
/// First runs any undos that a killed run stored in the API, because the API may have been down when the
/// cluster was healed.
pub(crate) async fn put_setup(
    context: &Context,
    plan: &mut Plan,
    provider: &dyn Provider,
    shared: &SharedSetup,
    reuse: Reuse,
) -> Result<(), ExperimentError> {
    let Context { cluster, changes, recorder, .. } = context;
    let notes = cluster.request(&ApiAction::Notes).await.unwrap_or_default().notes;
    let is_own: bool = cluster.capabilities().contains(&Capability::Disposable);
    let own = [changes.undo_log().pending(), shared.entries()].concat();
    for healed in
        heal_from_api(provider, &cluster.fingerprint().cluster, notes, Own::Keep(&own), is_own).await
    {
        recorder.note(format!("left by run {}: {healed}", healed.run));
        healed.outcome?;
    }
    manifests::load(plan, Programs::Denied)
        .await
        .map_err(|error| ExperimentError::Setup(error.to_string()))?;
    let application = cluster.application(plan.application());
    plan.spread_workload(context.nodes(NodeRole::Worker).len());
    if interception::prepare(context, plan).await? {
        shared.discard("it lost its API connections when a relay exited");
    }
    let provided = shared.provide(context, provider, plan, reuse).await;
    if let Some(application) = application {
        context.setup.init_application(|| {
            if reuse == Reuse::Continuous { shared.first_pass_view(application) } else { application }
        });
    }
    provided?;
    setup::put(context, provider, plan, &plan.id, &plan.setup[plan.shared_setup().len()..]).await
}
