//! Puts the clients of a plan behind the proxy, from before the baseline until after the last check.

mod clients;

use std::{net::SocketAddr, sync::Arc};

use futures::{TryStreamExt as _, future::join_all, stream::FuturesUnordered};
use recoup_model::{
    action::{NodeAction, Process},
    actions::{Action, ApiAction, Part},
    cluster::{client::Client, objects::ObjectRef, topology::NodeRole},
    plan::Plan,
    record::event::Event,
    relay::{Reissue, Reissued, RelaySettings},
};
use recoup_proxy::{Identities, Observing, ProxyError, Relay, Token};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use self::clients::Clients;
use crate::{
    context::Context,
    error::ExperimentError,
    perform::{BRIEFLY, insist},
    setup::flags::FLAGS_LIFE,
    undo::undo_log::{SETUP, Scope},
};

/// The proxy of an experiment while it serves. If it is dropped, the relays end by themselves.
pub(crate) struct Interception {
    /// Cancelled when the relays are meant to end.
    ending: CancellationToken,
    relays: JoinSet<()>,
    _observing: Observing,
}

impl Interception {
    /// Starts a relay on each node that may have a client. The inner error says what the cluster does not allow.
    pub(crate) async fn start(
        context: &Context,
        plan: &Plan,
    ) -> Result<Result<Interception, String>, ExperimentError> {
        let (recorder, clock) = (context.recorder.clone(), context.recorder.clock());
        let experiment = recorder.experiment_number();
        let _observing = context
            .proxy
            .observe(move |at| clock.offset(at), move |event| recorder.record_in(experiment, event));
        let mut this = Interception { ending: CancellationToken::new(), relays: JoinSet::new(), _observing };
        let mut wanted = plan.proxied();
        if wanted.remove(&Client::LOCAL)
            && context.remote.as_ref().is_none_or(|remote| remote.proxy.is_none())
        {
            return Ok(Err(
                "its client `local` exists only in a test with the library's `Cluster`".to_owned()
            ));
        }
        if wanted.is_empty() {
            return Ok(Ok(this));
        }
        let names: Vec<String> = wanted.iter().map(ToString::to_string).collect();
        context.recorder.progress(format!("{}: putting {} behind the proxy", plan.id, names.join(", ")));
        let clients = Arc::new(Clients::find(Arc::clone(&context.cluster), wanted).await?);
        let service = if clients.has_pods() { Some(api_service(context).await?) } else { None };
        let identities = Arc::new(identities(context).await?);
        let processes = clients.processes();
        let on_workers = service.is_some()
            || processes.iter().any(|process| matches!(process, Process::Kubelet | Process::KubeProxy));
        let nodes = context.cluster.fingerprint().nodes.iter();
        let nodes = nodes.filter(|node| on_workers || node.role == NodeRole::ControlPlane);
        let starting = nodes.map(|node| {
            let (token, address, processes) = (Token::random(), node.address, processes.clone());
            let pods = clients.pods_on(&node.name);
            let settings = RelaySettings { address, token_hash: token.hash(), processes, service, pods };
            start_relay(context, node.name.clone(), settings, token)
        });
        let mut starting: FuturesUnordered<_> = starting.collect();
        // Each is served as soon as it is ready, because its clients are waiting.
        while let Some((node, relay)) = starting.try_next().await? {
            let relay = match relay {
                Ok(relay) => relay,
                Err(why) => return Ok(Err(format!("it needs a relay of API connections on {node}: {why}"))),
            };
            let serving =
                relay.serve(context.proxy.clone(), Arc::clone(&identities), clients.admission(&node));
            let (context, ending) = (context.clone(), this.ending.clone());
            this.relays.spawn(async move {
                let error = serving.await;
                if !ending.is_cancelled() {
                    context.recorder.record(Event::RelayLost { node: node.clone() });
                    // One that was killed has left its rules. The undo log's entry stays in any case.
                    let stopped = context.cluster.act(&node, &NodeAction::RelayStop).await;
                    tracing::warn!(node, %error, ?stopped, "a relay has ended");
                }
            });
        }
        Ok(Ok(this))
    }

    /// Stops the relays before their connections close, so that the clients' next ones are direct.
    pub(crate) async fn end(self, context: &Context) -> Result<(), ExperimentError> {
        self.ending.cancel();
        stop_relays(context).await
    }
}

/// Undoes the start of every relay.
pub(crate) async fn stop_relays(context: &Context) -> Result<(), ExperimentError> {
    let Context { cluster, undo_log, in_flight, .. } = context;
    let _held = context.flag_deadlines.lock().await;
    let mut entries = undo_log.pending_in(Scope::Experiment..);
    entries.retain(|entry| entry.undo == Action::Node(NodeAction::RelayStop));
    let stopped = join_all(entries.iter().map(|entry| in_flight.undo(cluster, undo_log, entry, None))).await;
    Ok(stopped.into_iter().try_for_each(|stopped| stopped.map(drop))?)
}

async fn start_relay(
    context: &Context,
    node: String,
    settings: RelaySettings,
    token: Token,
) -> Result<(String, Result<Relay, ProxyError>), ExperimentError> {
    let address = settings.address;
    context.register_undo(SETUP, &node, NodeAction::RelayStop, FLAGS_LIFE).await?;
    context.in_flight.act(&context.cluster, SETUP, &node, NodeAction::RelayStart(settings)).await?;
    Ok((node, Relay::connect(address, token).await))
}

/// The address at which pods reach the API.
async fn api_service(context: &Context) -> Result<SocketAddr, ExperimentError> {
    let object = ObjectRef::namespaced("default", "Service", "kubernetes");
    let found =
        insist(&*context.cluster, &ApiAction::Get { object, part: Part::Whole }, BRIEFLY).await?.found;
    let address = found.now.and_then(|service| {
        let port = u16::try_from(service["spec"]["ports"][0]["port"].as_u64()?).ok()?;
        Some(SocketAddr::new(service["spec"]["clusterIP"].as_str()?.parse().ok()?, port))
    });
    address.ok_or_else(|| ExperimentError::Setup("the Service default/kubernetes has no address".to_owned()))
}

async fn identities(context: &Context) -> Result<Identities, ExperimentError> {
    let planes = context.cluster.fingerprint().with_role(NodeRole::ControlPlane);
    let (addresses, signing) = (planes.map(|node| node.address).collect(), context.clone());
    let identities =
        Identities::new(Box::new(move |wanted| Box::pin(sign(signing.clone(), wanted))), addresses);
    identities.await.map_err(|error| ExperimentError::Setup(error.to_string()))
}

/// Asks one control plane after the other: a fault may have taken some.
async fn sign(context: Context, wanted: Reissue) -> Result<Reissued, String> {
    let (action, mut why) = (NodeAction::CertificateReissue(wanted), "there is no control plane".to_owned());
    for node in context.nodes(NodeRole::ControlPlane) {
        match context.cluster.act(&node, &action).await {
            Ok(report) => return report.reissued.ok_or_else(|| format!("{node} has signed nothing")),
            Err(error) => why = error.to_string(),
        }
    }
    context.recorder.note(format!("no node signed a certificate for the proxy: {why}"));
    Err(why)
}
