//! Prepares an experiment before its record begins: clears restart back-offs, applies the setup, sets flags
//! and starts the echo pods.
//!
//! recoup creates a new Service to check that kube-proxy applies changes. An existing Service would keep working even
//! if kube-proxy were stuck. On its own clusters, recoup restarts a stuck kube-proxy. On other clusters, it reports
//! the problem and excludes that node from the Service probes.
//!
//! recoup also schedules a test pod on up to ten workers. If too few have room, it skips the experiment.
//!
//! A run stops if recoup's pods cannot start, for example after 5 s of admission errors or two failed image pulls. It
//! also stops if preparation fails for two experiments in a row.

use std::time::Duration;

use futures::future::join;
use recoup_clusters::Provider;
use recoup_model::{
    cluster::{
        configuration::Configuration, discovery::Discovery, function::ClusterFunction, membership::Membership,
    },
    faults::Target,
    plan::{Plan, majority},
    probes::Stream,
    record::{
        event::{Activity, Event},
        processors::Processors,
    },
};
use tokio::time::Instant;

use super::{
    checks::list_members,
    leftovers::take_snapshots,
    ready::{Ready, put_setup},
};
use crate::{
    context::Context,
    error::ExperimentError,
    setup::{
        backoff, flags,
        shared::{Reuse, SharedSetup},
    },
};

/// A health check that began longer ago than this is repeated before the baseline.
const HEALTH_MAX_AGE: Duration = Duration::from_secs(4);

/// The result of preparing an experiment.
pub(super) struct Prepared {
    /// Each restart back-off that was found, with the action that recoup took.
    pub(super) backoffs: Vec<backoff::Cleared>,
    /// The cluster's settings during the experiment.
    pub(super) configuration: Configuration,
    /// etcd's member list, if the flags were not changed because that could cost etcd its quorum.
    pub(super) unsafe_membership: Option<Membership>,
    /// What the measurement starts with.
    pub(super) ready: Result<Ready, ExperimentError>,
}

/// Changes nothing if the guards have not given their `admission`.
pub(super) async fn prepare(
    context: &Context,
    plan: &mut Plan,
    provider: &dyn Provider,
    shared: &SharedSetup,
    admission: Result<(), ExperimentError>,
) -> Prepared {
    let Context { cluster, .. } = context;
    let mut prepared = Prepared {
        backoffs: Vec::new(),
        configuration: cluster.configuration().clone(),
        unsafe_membership: None,
        ready: admission.map(|()| Ready::default()),
    };
    if prepared.ready.is_err() {
        return prepared;
    }
    if plan.first_pass.is_some() {
        prepared.ready = super::first_pass::prepare(context, plan, provider, shared)
            .await
            .map(|fixture| Ready { fixture, ..Ready::default() });
        return prepared;
    }
    context.recorder.progress_of(Activity::Preparation, format!("{}: preparing the echo pods", plan.id));
    // Restart the kubelets first, so that they have settled by the time the echo pods are ready.
    prepared.backoffs = backoff::clear(cluster, context.changes.in_flight(), shared.take_restarted()).await;
    if let Err(error) = put_setup(context, plan, provider, shared, Reuse::Independent).await {
        prepared.ready = Err(error);
        return prepared;
    }

    let mut snapshots = None;
    if !plan.flags.is_empty() || plan.kube_proxy_mode.is_some() {
        // Changing flags restarts etcd's members one at a time, and the others must keep a quorum.
        let members = list_members(context).await;
        if !majority::fits(&members, plan, &cluster.fingerprint().nodes) {
            prepared.unsafe_membership = Some(members);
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
    // Both mostly wait: one for kube-proxy, the other for the renewal of the Leases.
    let began = Instant::now();
    let (mut fixture, problems) = join(cluster.fixture(&plan.workload), cluster.health()).await;
    let mut discovery = Discovery::default();
    let mut was_saturated = false;
    if let Ok(fixture) = &mut fixture {
        let streams: Vec<Stream> = plan.function_streams(&cluster.fingerprint().nodes, &fixture.unrouted);
        let target: Option<&str> = plan.steps.iter().find_map(|step| match step.on()? {
            Target::Node(name) => Some(&**name),
            target => Some(&*context.targeting.chosen(target)?.node),
        });
        let functions: Vec<ClusterFunction> = plan.probed_functions();
        let first: Option<Processors> =
            if functions.is_empty() { None } else { cluster.processors().await.ok().flatten() };
        discovery = cluster.open_functions(&functions, &streams, &plan.accepted_risks, target).await;
        if let Some(first) = first
            && let Ok(Some(last)) = cluster.processors().await
        {
            was_saturated = last.since(&first).is_some_and(|used| used.exhausted());
        }
    }
    let is_healthy = problems.is_empty() && began.elapsed() <= HEALTH_MAX_AGE;
    prepared.ready = fixture
        .map(|fixture| Ready { fixture, discovery, snapshots, is_healthy, was_saturated })
        .map_err(ExperimentError::from);
    prepared
}

pub(super) fn record_settings(context: &Context, configuration: &Configuration) {
    let fingerprint = Box::new(context.cluster.fingerprint().clone());
    let configuration = Some(Box::new(configuration.clone()));
    context.recorder.record(Event::ClusterReady { fingerprint, created: false, configuration });
}
