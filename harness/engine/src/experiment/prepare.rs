//! What comes before an experiment's record: back-offs, the set-up, flags and the workload.

use std::time::Duration;

use recoup_clusters::{
    Fixture, Provider,
    manifests::{self, Programs},
};
use recoup_model::{
    actions::ApiAction,
    cluster::{configuration::Configuration, membership::Membership, topology::NodeRole},
    faults::Step,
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
    setup::{self, backoff, flags, shared::SharedSetup},
    undo::heal::heal_from_api,
};

/// A client may exit by itself during a fault of this duration.
const LONG_FAULT: Duration = Duration::from_secs(20);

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
    let restarted = if ignores_backoff(plan) { Vec::new() } else { shared.take_restarted() };
    let mut backoffs = Vec::new();
    if plan.screening.is_none() || stops_component(plan) || !restarted.is_empty() {
        backoffs = backoff::clear(cluster, &context.in_flight, restarted).await;
    }
    let mut prepared = Prepared {
        backoffs,
        configuration: cluster.configuration().clone(),
        refused: None,
        ready: Ok((Fixture::default(), None)),
    };
    if let Err(error) = put_setup(context, plan, provider, shared).await {
        prepared.ready = Err(error);
        return prepared;
    }
    // Only streams need recoup's own pods.
    if plan.screening.is_some() && plan.declared.is_empty() {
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

/// True if it takes a part of the control plane away. Even a screening must then look after the cluster.
pub(super) fn stops_component(plan: &Plan) -> bool {
    plan.steps.iter().any(|step| matches!(step, Step::StaticPod(_)))
}

/// True for a screening that times no outage, and whose only restart is one that a shortcut hastens.
fn ignores_backoff(plan: &Plan) -> bool {
    plan.screening.is_some_and(|screening| screening.shortcuts)
        && plan.declared.is_empty()
        && plan.steps.iter().filter_map(Step::duration).all(|duration| duration.0 < LONG_FAULT)
}

/// Undoes what a killed run has noted in an API that did not answer before, reads the plan's manifests unless the caller
/// has, and puts the set-up in place.
async fn put_setup(
    context: &Context,
    plan: &mut Plan,
    provider: &dyn Provider,
    shared: &SharedSetup,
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
    let provided = shared.provide(context, provider, plan).await;
    if let Some(application) = application {
        context.application.get_or_init(|| {
            if plan.screening.is_some() { shared.screened(application) } else { application }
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
