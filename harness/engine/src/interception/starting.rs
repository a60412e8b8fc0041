//! Starts the relays on the nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
};

use futures::{TryStreamExt as _, stream::FuturesUnordered};
use recoup_model::{
    action::{NodeAction, Process},
    actions::{ApiAction, Part},
    cluster::{client::Client, objects::ObjectRef, topology::NodeRole},
    record::event::{Activity, Event},
    relay::{Reissue, Reissued, RelaySettings},
};
use recoup_proxy::{Identities, ProxyError, Relay, Token};
use tokio::{task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;

use super::{
    clients::Clients,
    relays::{Interception, Relays},
};
use crate::{
    context::Context,
    error::ExperimentError,
    perform::{SHORT_RETRY_TIMEOUT, request_with_retries},
    setup::flags::{EXTEND_PERIOD, FLAGS_LIFE, extend_deadline},
    undo::undo_log::{Entry, SETUP},
};

impl Relays {
    /// Starts a relay on each node that may have a client.
    pub async fn start(
        context: &Context,
        id: &str,
        requested: BTreeSet<Client>,
    ) -> Result<Relays, ExperimentError> {
        // Avoid a reference cycle: `Interception` owns the tasks that hold this context.
        let mut context = context.clone();
        context.interception = Interception::default();
        let names: Vec<String> = requested.iter().map(ToString::to_string).collect();
        context.recorder.progress_of(
            Activity::Preparation,
            format!("{id}: routing the API requests of {} through the proxy", names.join(", ")),
        );
        let clients = Arc::new(Clients::find(Arc::clone(&context.cluster), requested).await?);
        let service = if clients.has_pods() { Some(api_service(&context).await?) } else { None };
        let identities = Arc::new(identities(&context).await?);
        let processes = clients.processes();
        let on_workers = service.is_some()
            || processes.iter().any(|process| matches!(process, Process::Kubelet | Process::KubeProxy));
        let mut starting = FuturesUnordered::new();
        for node in &context.cluster.fingerprint().nodes {
            if on_workers || node.role == NodeRole::ControlPlane {
                let token = Token::random();
                let settings = RelaySettings {
                    address: node.address,
                    token_hash: token.hash(),
                    processes: processes.clone(),
                    service,
                    pods: clients.pods().into_keys().collect(),
                };
                starting.push(start_relay(&context, &node.name, settings, token));
            }
        }
        let mut relays = Relays {
            clients,
            connectors: BTreeMap::new(),
            interrupted: Vec::new(),
            is_proven: false,
            ending: CancellationToken::new(),
            lost: CancellationToken::new(),
            serving: JoinSet::new(),
            extending: JoinSet::new(),
        };
        // Serve each relay as soon as it is ready, because its clients are waiting.
        while let Some((undo, relay)) = starting.try_next().await? {
            relays.serve(context.clone(), undo.node.clone(), relay, Arc::clone(&identities));
            relays.extend_deadline(context.clone(), undo);
        }
        Ok(relays)
    }

    fn serve(&mut self, context: Context, node: String, relay: Relay, identities: Arc<Identities>) {
        let pods = self.clients.pods();
        self.interrupted.extend(relay.interrupted.iter().filter_map(|uid| Some(pods.get(uid)?.name.clone())));
        self.connectors.insert(node.clone(), relay.connector.clone());
        let serving = relay.serve(context.proxy.clone(), identities, self.clients.admission(&node));
        let ending = self.ending.clone();
        let lost = self.lost.clone();
        self.serving.spawn(async move {
            let error = serving.await;
            if !ending.is_cancelled() {
                lost.cancel();
                context.recorder.record(Event::RelayLost { node: node.clone() });
                // A killed relay leaves its packet filter rules behind. The undo log entry stays in any case.
                let stopped = context.cluster.act(&node, &NodeAction::RelayStop).await;
                tracing::warn!(node, %error, ?stopped, "a relay exited unexpectedly");
            }
        });
    }

    fn extend_deadline(&mut self, context: Context, undo: Entry) {
        let ending = self.ending.clone();
        self.extending.spawn(async move {
            while ending.run_until_cancelled(sleep(EXTEND_PERIOD)).await.is_some() {
                extend_deadline(&context, undo.clone()).await;
            }
        });
    }
}

async fn start_relay(
    context: &Context,
    node: &str,
    settings: RelaySettings,
    token: Token,
) -> Result<(Entry, Relay), ExperimentError> {
    let address = settings.address;
    let undo = context.register_undo(SETUP, node, NodeAction::RelayStop, FLAGS_LIFE).await?;
    context.changes.apply_setup(node, NodeAction::RelayStart(settings)).await?;
    match Relay::connect(address, token).await {
        Ok(relay) => Ok((undo, relay)),
        Err(why) => Err(ExperimentError::Unmet(format!(
            "the experiment needs a relay that intercepts API connections on {node}: {why}"
        ))),
    }
}

/// The address at which pods reach the API.
async fn api_service(context: &Context) -> Result<SocketAddr, ExperimentError> {
    let object = ObjectRef::namespaced("default", "Service", "kubernetes");
    let found = request_with_retries(
        &*context.cluster,
        &ApiAction::Get { object, part: Part::Whole },
        SHORT_RETRY_TIMEOUT,
    )
    .await?
    .found;
    let address = found.now.and_then(|service| {
        let port = u16::try_from(service["spec"]["ports"][0]["port"].as_u64()?).ok()?;
        Some(SocketAddr::new(service["spec"]["clusterIP"].as_str()?.parse().ok()?, port))
    });
    address.ok_or_else(|| {
        ExperimentError::Setup("the Service default/kubernetes has no cluster IP and port".to_owned())
    })
}

async fn identities(context: &Context) -> Result<Identities, ExperimentError> {
    let planes = context.cluster.fingerprint().with_role(NodeRole::ControlPlane);
    let addresses = planes.map(|node| node.address).collect();
    let signing = context.clone();
    let identities =
        Identities::new(Box::new(move |requested| Box::pin(sign(signing.clone(), requested))), addresses);
    identities.await.map_err(|error| ExperimentError::Setup(error.to_string()))
}

/// Has a control plane node sign a certificate. Tries each node in turn, because a fault may have stopped
/// some.
async fn sign(context: Context, requested: Reissue) -> Result<Reissued, ProxyError> {
    let action = NodeAction::CertificateReissue(requested);
    let mut why = "the cluster has no control plane node".to_owned();
    for node in context.nodes(NodeRole::ControlPlane) {
        match context.cluster.act(&node, &action).await {
            Ok(report) => {
                return report
                    .reissued
                    .ok_or_else(|| ProxyError::Certificate(format!("{node} returned no certificate")));
            }
            Err(error) => why = error.to_string(),
        }
    }
    context.recorder.note(format!("no node signed a certificate for the proxy: {why}"));
    Err(ProxyError::Certificate(why))
}
