//! Routes the API requests of a plan's clients through the proxy.
//!
//! Starting a relay closes the connections of running clients, which is a fault in itself. Relays therefore
//! start before the setup creates its pods, and an application's relays keep running between experiments.

mod clients;
pub(crate) mod relays;
mod starting;

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use recoup_clusters::Poll;
use recoup_model::{
    action::NodeAction, actions::Action, cluster::client::Client, plan::Plan, record::event::Event,
};
use recoup_proxy::ObserverGuard;

use self::relays::Relays;
use crate::{context::Context, error::ExperimentError, undo::undo_log::Scope};

const PERIOD: Duration = Duration::from_millis(100);

fn clients_in_cluster(plan: &Plan) -> BTreeSet<Client> {
    plan.proxied().into_iter().filter(|client| **client != Client::LOCAL).map(Client::all_replicas).collect()
}

/// Stops the relays that the plan does not need, and starts relays for the pods of its setup. Call this
/// before the setup. Returns true if a relay exited unexpectedly, which closed the application's connections.
pub(crate) async fn prepare(context: &Context, plan: &Plan) -> Result<bool, ExperimentError> {
    let requested = clients_in_cluster(plan);
    let has_own_pods = !requested.is_empty()
        && requested.iter().all(|client| matches!(client, Client::Pods(_)))
        && (plan.app.is_some() || !plan.setup.is_empty())
        // The relay's packet filter rules depend on the kube-proxy mode.
        && plan.kube_proxy_mode.is_none();
    let mut was_lost = false;
    if let Some(relays) = &*context.interception.0.lock().await {
        was_lost = relays.is_lost();
        if has_own_pods && !was_lost && relays.clients() == &requested {
            return Ok(false);
        }
    }
    stop(context).await?;
    if has_own_pods {
        let relays = Relays::start(context, &plan.id, requested).await?;
        *context.interception.0.lock().await = Some(relays);
        context.changes.undo_log().keep_relays(true);
    }
    Ok(was_lost)
}

/// Records the requests of the plan's clients until the returned guard is dropped.
///
/// # Errors
/// [`ExperimentError::Unmet`] if the requests cannot be intercepted on this cluster.
pub(crate) async fn observe(context: &Context, plan: &Plan) -> Result<ObserverGuard, ExperimentError> {
    let has_local_proxy = context.faults.has_local_proxy();
    if plan.proxied().contains(&Client::LOCAL)
        && !has_local_proxy
        && context.setup.stand_ins().process().is_none()
    {
        let why = "the client `local` needs a `process` step in the setup, or a test that uses the library's \
             `Cluster`";
        return Err(ExperimentError::Unmet(why.to_owned()));
    }
    let recorder = context.recorder.clone();
    let clock = recorder.clock();
    let experiment = recorder.experiment_number();
    let observing =
        context.proxy.observe(move |at| clock.offset(at), move |event| recorder.record_in(experiment, event));
    let requested = clients_in_cluster(plan);
    if requested.is_empty() {
        return Ok(observing);
    }
    let mut running = context.interception.0.lock().await;
    let relays = match &mut *running {
        Some(relays) => relays,
        none => none.insert(Relays::start(context, &plan.id, requested).await?),
    };
    if relays.is_lost() {
        return Err(ExperimentError::Setup(
            "the relay that intercepts API connections on a node exited unexpectedly".to_owned(),
        ));
    }
    relays.prove().await?;
    let pods = std::mem::take(&mut relays.interrupted);
    if !pods.is_empty() {
        context.recorder.record(Event::ClientsInterrupted { pods });
    }
    Ok(observing)
}

/// Waits until the clients have sent each request that must resume after the faults. Readiness is not enough,
/// because a pod may be ready before it wins the leader election.
pub(crate) async fn await_clients(context: &Context, plan: &Plan) -> Result<(), ExperimentError> {
    for settings in plan.resumptions().filter(|settings| !settings.on_demand) {
        let poll = Poll::new(PERIOD, settings.within.0);
        while !context.proxy.has_seen(&settings.matching) {
            if !poll.again().await {
                let why = format!("no client sent `{}` within {}", settings.title(), settings.within);
                return Err(ExperimentError::BrokenApplication(why));
            }
        }
    }
    Ok(())
}

/// Stops the relays, unless they were started before the setup.
pub(crate) async fn stop_unless_kept(context: &Context) -> Result<(), ExperimentError> {
    if context.changes.undo_log().pending_in(Scope::Relay..).is_empty() {
        stop(context).await
    } else {
        Ok(())
    }
}

/// Stops the relays. Removes the redirection before closing the connections, so that clients reconnect
/// directly to the API server.
pub(crate) async fn stop(context: &Context) -> Result<(), ExperimentError> {
    let undo_log = context.changes.undo_log();
    let mut relays = context.interception.0.lock().await.take();
    if let Some(relays) = &mut relays {
        relays.expect_end().await;
    }
    undo_log.keep_relays(false);
    let mut entries = undo_log.pending();
    entries.retain(|entry| entry.undo == Action::Node(NodeAction::RelayStop));
    let stopped = join_all(entries.iter().map(|entry| context.changes.undo_unrecorded(entry))).await;
    context.proxy.forget_requests();
    Ok(stopped.into_iter().try_for_each(|stopped| stopped.map(drop))?)
}
