//! Puts the clients of a plan behind the proxy.
//!
//! A client that runs already loses its connections for that, which is a fault of its own. So the relays for the pods of a
//! set-up start before it, and those for an application stay from one experiment to the next.

mod clients;
pub(crate) mod relays;
mod starting;

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use recoup_clusters::Poll;
use recoup_model::{
    action::NodeAction, actions::Action, cluster::client::Client, plan::Plan, record::event::Event,
    result::BEFORE_ANY_FAULT,
};
use recoup_proxy::Observing;

use self::relays::Relays;
use crate::{context::Context, error::ExperimentError, undo::undo_log::Scope};

const PERIOD: Duration = Duration::from_millis(100);

fn clients_in_cluster(plan: &Plan) -> BTreeSet<Client> {
    plan.proxied().into_iter().filter(|client| **client != Client::LOCAL).map(Client::all_replicas).collect()
}

/// Comes before the set-up. Stops the relays that the plan does not need, and starts those for its own pods. True if an
/// application has lost a relay, and its connections with it.
pub(crate) async fn prepare(context: &Context, plan: &Plan) -> Result<bool, ExperimentError> {
    let wanted = clients_in_cluster(plan);
    let has_own_pods = !wanted.is_empty()
        && wanted.iter().all(|client| matches!(client, Client::Pods(_)))
        && (plan.app.is_some() || !plan.setup.is_empty())
        // The relay's rules depend on the mode.
        && plan.kube_proxy_mode.is_none();
    let mut was_lost = false;
    if let Some(relays) = &*context.interception.0.lock().await {
        was_lost = relays.is_lost();
        if has_own_pods && !was_lost && relays.clients() == &wanted {
            return Ok(false);
        }
    }
    stop(context).await?;
    if has_own_pods {
        let relays = Relays::start(context, &plan.id, wanted).await?;
        *context.interception.0.lock().await = Some(relays);
        context.undo_log.keep_relays(true);
    }
    Ok(was_lost)
}

/// Records the requests of the plan's clients until the result is dropped.
///
/// # Errors
/// [`ExperimentError::Unmet`] if they cannot be intercepted on this cluster.
pub(crate) async fn observe(context: &Context, plan: &Plan) -> Result<Observing, ExperimentError> {
    let has_local_proxy = context.remote.as_ref().is_some_and(|remote| remote.proxy.is_some());
    if plan.proxied().contains(&Client::LOCAL) && !has_local_proxy && context.stand_ins.process().is_none() {
        let why = "its client `local` exists only in a test with the library's `Cluster`, or with a `process` in the set-up";
        return Err(ExperimentError::Unmet(why.to_owned()));
    }
    let recorder = context.recorder.clone();
    let clock = recorder.clock();
    let experiment = recorder.experiment_number();
    let observing =
        context.proxy.observe(move |at| clock.offset(at), move |event| recorder.record_in(experiment, event));
    let wanted = clients_in_cluster(plan);
    if wanted.is_empty() {
        return Ok(observing);
    }
    let mut running = context.interception.0.lock().await;
    let relays = match &mut *running {
        Some(relays) => relays,
        none => none.insert(Relays::start(context, &plan.id, wanted).await?),
    };
    if relays.is_lost() {
        return Err(ExperimentError::Setup("a relay of API connections has ended".to_owned()));
    }
    relays.prove().await?;
    let pods = std::mem::take(&mut relays.interrupted);
    if !pods.is_empty() {
        context.recorder.record(Event::ClientsInterrupted { pods });
    }
    Ok(observing)
}

/// Waits until the clients do what is to resume after the faults. A pod may be ready before it has won its election.
pub(crate) async fn await_clients(context: &Context, plan: &Plan) -> Result<(), ExperimentError> {
    for settings in plan.resumptions().filter(|settings| !settings.on_demand) {
        let poll = Poll::new(PERIOD, settings.within.0);
        while !context.proxy.has_seen(&settings.matching) {
            if !poll.again().await {
                let why = format!(
                    "{BEFORE_ANY_FAULT}, no client sent `{}` within {}",
                    settings.title(),
                    settings.within
                );
                return Err(ExperimentError::Setup(why));
            }
        }
    }
    Ok(())
}

/// Stops the relays, unless they have started before the set-up.
pub(crate) async fn stop_unless_kept(context: &Context) -> Result<(), ExperimentError> {
    if context.undo_log.pending_in(Scope::Relay..).is_empty() { stop(context).await } else { Ok(()) }
}

/// Stops the relays before their connections close, so that the clients' next ones are direct.
pub(crate) async fn stop(context: &Context) -> Result<(), ExperimentError> {
    let Context { cluster, undo_log, in_flight, .. } = context;
    let mut relays = context.interception.0.lock().await.take();
    if let Some(relays) = &mut relays {
        relays.expect_end().await;
    }
    undo_log.keep_relays(false);
    let mut entries = undo_log.pending();
    entries.retain(|entry| entry.undo == Action::Node(NodeAction::RelayStop));
    let stopped = join_all(entries.iter().map(|entry| in_flight.undo(cluster, undo_log, entry, None))).await;
    context.proxy.forget_requests();
    Ok(stopped.into_iter().try_for_each(|stopped| stopped.map(drop))?)
}
