//! What comes before an experiment's record: back-offs, the set-up, flags and the workload.

use recoup_clusters::{
    Fixture, Provider,
    manifests::{self, Programs},
};
use recoup_model::{
    actions::ApiAction,
    cluster::{configuration::Configuration, membership::Membership, topology::NodeRole},
    plan::{Plan, majority},
    record::event::Event,
};

use super::{
    checks::list_members,
    leftovers::{Snapshots, take_snapshots},
};
use crate::{
    context::Context,
    error::ExperimentError,
    interception,
    setup::{
        self, backoff, flags,
        shared::{Reuse, SharedSetup},
    },
    undo::heal::heal_from_api,
};

/// The outcome of everything that comes before an experiment's record.
pub(super) struct Prepared {
    /// Restart back-offs that were found, and what was done about them.
    pub(super) backoffs: Vec<(String, String)>,
    /// The cluster's settings during the experiment.
    pub(super) configuration: Configuration,
    /// etcd's members, if they do not even allow a change of flags.
    pub(super) refused: Option<Membership>,
    /// The workload; and the nodes before flags were changed, if they were.
    pub(super) ready: Result<(Fixture, Option<Snapshots>), ExperimentError>,
}

pub(super) async fn prepare(
    context: &Context,
    plan: &mut Plan,
    provider: &dyn Provider,
    shared: &SharedSetup,
) -> Prepared {
    let Context { cluster, .. } = context;
    // The kubelets first: their restart has settled by the time that the workload serves.
    let backoffs = backoff::clear(cluster, &context.in_flight, shared.take_restarted()).await;
    let mut prepared = Prepared {
        backoffs,
        configuration: cluster.configuration().clone(),
        refused: None,
        ready: Ok((Fixture::default(), None)),
    };
    if let Err(error) = put_setup(context, plan, provider, shared, Reuse::Independent).await {
        prepared.ready = Err(error);
        return prepared;
    }

    let mut snapshots = None;
    if !plan.flags.is_empty() || plan.kube_proxy_mode.is_some() {
        // Changed flags restart etcd's members one after the other, which needs a majority.
        let members = list_members(context).await;
        if !majority::fits(&members, plan, &cluster.fingerprint().nodes) {
            prepared.refused = Some(members);
            return prepared;
        }
        snapshots = Some(take_snapshots(cluster).await);
        match flags::set(context, plan).await {
            Ok(configuration) => prepared.configuration = configuration,
            Err(error) => {
                prepared.ready = Err(error);
                return prepared;
            }
        }
        record_settings(context, &prepared.configuration);
    }
    let fixture = cluster.fixture(&plan.workload).await;
    prepared.ready = fixture.map(|fixture| (fixture, snapshots)).map_err(ExperimentError::from);
    prepared
}

/// Undoes what a killed run has noted in an API that did not answer before, reads the plan's manifests unless the caller
/// has, and puts the set-up in place.
pub(crate) async fn put_setup(
    context: &Context,
    plan: &mut Plan,
    provider: &dyn Provider,
    shared: &SharedSetup,
    reuse: Reuse,
) -> Result<(), ExperimentError> {
    let Context { cluster, undo_log, recorder, .. } = context;
    let notes = cluster.request(&ApiAction::Notes).await.unwrap_or_default().notes;
    let own = [undo_log.pending(), shared.entries()].concat();
    for healed in heal_from_api(provider, &cluster.fingerprint().cluster, notes, &own).await {
        recorder.note(format!("left by run {}: {healed}", healed.run));
        healed.outcome?;
    }
    manifests::load(plan, Programs::Refused)
        .await
        .map_err(|error| ExperimentError::Setup(error.to_string()))?;
    let application = cluster.application(plan.application());
    plan.spread_workload(context.nodes(NodeRole::Worker).len());
    if interception::prepare(context, plan).await? {
        shared.discard("it has lost its connections with a relay");
    }
    let provided = shared.provide(context, provider, plan, reuse).await;
    if let Some(application) = application {
        context.application.get_or_init(|| {
            if reuse == Reuse::Continuous { shared.screened(application) } else { application }
        });
    }
    provided?;
    setup::put(context, provider, plan, &plan.id, &plan.setup[plan.shared_setup().len()..]).await
}

pub(super) fn record_settings(context: &Context, configuration: &Configuration) {
    let fingerprint = Box::new(context.cluster.fingerprint().clone());
    let configuration = Some(Box::new(configuration.clone()));
    context.recorder.record(Event::ClusterReady { fingerprint, created: false, configuration });
}
