//! Prepares a cluster for batches: the relays, the watches, and real or simulated kubelets.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_clusters::{
    Poll, Provider,
    kubernetes::{HistorySink, ObjectSink},
    operands::kubelets::SimulatedKubelets,
};
use recoup_model::{
    action::{NodeAction, Process, Unit},
    actions::ApiAction,
    cluster::{client::Client, json::text},
    history::Resource,
    plan::{
        Plan, ResolvedPlan,
        batch::{REAL_COPIES, SIMULATED_COPIES},
    },
    state::{
        canaries::{self, NAMESPACES},
        known_issues,
        placement::Placement,
    },
    time::Span,
};
use recoup_proxy::ObserverGuard;
use tokio::{sync::Semaphore, task::JoinSet};

use super::router::Router;
use crate::{
    canaries::{
        Canaries, Inspector,
        install::{create_with_undo, place, prepare_node},
    },
    context::Context,
    error::ExperimentError,
    experiment::ready::put_setup,
    interception,
    setup::{
        backoff,
        flags::{FLAGS_LIFE, require_health},
        local,
        shared::{Reuse, SharedSetup},
    },
    sync::lock,
    undo::undo_log::SETUP,
};

const SYNC_TIMEOUT: Duration = Duration::from_secs(60);

/// What all trials of one component share.
pub(super) struct Testbed {
    /// The context of the shared faults and of the node inspections. Every trial receives its events.
    pub context: Context,
    pub plan: ResolvedPlan,
    pub client: Client,
    pub placement: Placement,
    pub router: Arc<Mutex<Router>>,
    /// Limits the copies that exist.
    pub copies: Semaphore,
    /// Limits the copies whose objects are changing, which need CPU time.
    pub activity: Semaphore,
    _tasks: JoinSet<()>,
    _observing: ObserverGuard,
}

impl Testbed {
    /// `plan` has the component as its only client, and the canaries of all trials. Every change to the cluster has an
    /// undo, which the caller must run.
    pub async fn start(
        context: &Context,
        plan: &Plan,
        provider: &dyn Provider,
        shared: &SharedSetup,
    ) -> Result<Testbed, ExperimentError> {
        let cluster = &context.cluster;
        let (Some(watches), Some(client)) = (cluster.watches(), plan.clients.first().cloned()) else {
            return Err(ExperimentError::Unmet("trials need a real cluster and a component".to_owned()));
        };
        let mut plan = ResolvedPlan::from(plan.clone());
        plan.state.known_issues.extend_from_slice(known_issues::builtin());
        backoff::clear(cluster, context.changes.in_flight(), Vec::new()).await;
        put_setup(context, &mut plan, provider, shared, Reuse::Independent).await?;
        plan.unload_setup();
        // The nodes keep the journal for at least this long.
        plan.observe = Span::seconds(4 * 3600);
        cluster.fixture(&plan.workload).await?;
        require_health(context).await?;
        drop(interception::observe(context, &plan).await?);
        let resources = create_shared_objects(context, &plan).await?;

        let is_simulated =
            matches!(client.process(), Some(Process::KubeControllerManager | Process::KubeScheduler));
        let placement = Placement {
            has_simulated_pods: is_simulated,
            has_journal: !is_simulated,
            ..place(context, &plan).await?
        };
        let mut nodes = vec![placement.node.clone(), placement.other_node.clone()];
        nodes.dedup();
        let router: Arc<Mutex<Router>> = Arc::default();
        if is_simulated {
            let kubelets = replace_kubelets(context, provider, std::mem::take(&mut nodes)).await?;
            lock(&router).kubelets = Some(kubelets);
        }
        for node in &nodes {
            prepare_node(context, &plan, node).await?;
        }
        // Undos run in reverse order, so the kubelets return to empty nodes.
        context.register_undo(SETUP, "", ApiAction::RemoveTrials, Duration::ZERO).await?;

        let [for_history, for_objects, for_proxy, for_faults] = [(); 4].map(|()| Arc::clone(&router));
        let history: HistorySink = Arc::new(move |entry| lock(&for_history).on_history(entry));
        let objects: ObjectSink = Arc::new(move |state, object| lock(&for_objects).on_object(state, object));
        let mut tasks = watches.follow(&resources, &history, &objects);
        let poll = Poll::new(Duration::from_millis(100), SYNC_TIMEOUT);
        while lock(&router).synced.len() < resources.len() {
            if !poll.again().await {
                return Err(ExperimentError::Setup(
                    "recoup could not watch the objects of the trials".to_owned(),
                ));
            }
        }
        let clock = context.recorder.clock();
        let observing = context
            .proxy
            .observe(move |at| clock.offset(at), move |event| lock(&for_proxy).on_proxy_event(event));
        let canaries = Canaries { placement: placement.clone(), inspector: Inspector::new(&[]) };
        let context =
            context.detached(canaries, Arc::new(move |record| lock(&for_faults).broadcast(&record.event)));
        let inspected = context.clone();
        tasks.spawn(async move { Inspector::new(&nodes).run(&inspected).await });

        let (copies, active_per_core) = if is_simulated { (SIMULATED_COPIES, 12) } else { (REAL_COPIES, 4) };
        // More cores do not help, because each controller sends at most 20 requests per second.
        let activity = Semaphore::new(active_per_core * (cluster.fingerprint().cpus as usize).clamp(1, 4));
        Ok(Testbed {
            context,
            plan,
            client,
            placement,
            router,
            copies: Semaphore::new(copies),
            activity,
            _tasks: tasks,
            _observing: observing.without_limit(),
        })
    }
}

/// Whether each copy of a canary needs its own instance of a cluster-scoped object.
pub(super) fn is_per_copy(manifest: &serde_json::Value) -> bool {
    text(&manifest["metadata"]["name"]).starts_with(NAMESPACES[0])
}

/// Creates the cluster-scoped objects that the copies share, and returns the resources to watch.
async fn create_shared_objects(context: &Context, plan: &Plan) -> Result<Vec<Resource>, ExperimentError> {
    let mut resources =
        Vec::from_iter(Resource::ALL.iter().copied().filter(|resource| *resource != Resource::Canary));
    for manifest in canaries::named(&plan.state.canaries).flat_map(|canary| &canary.cluster_objects) {
        if !is_per_copy(manifest) {
            create_with_undo(context, manifest.clone()).await?;
            resources.extend((manifest["kind"] == "CustomResourceDefinition").then_some(Resource::Canary));
        }
    }
    Ok(resources)
}

async fn replace_kubelets(
    context: &Context,
    provider: &dyn Provider,
    nodes: Vec<String>,
) -> Result<SimulatedKubelets, ExperimentError> {
    let client = local::client(context, provider, "explore").await?;
    for node in &nodes {
        context.register_undo(SETUP, node, NodeAction::UnitStart { unit: Unit::Kubelet }, FLAGS_LIFE).await?;
        context.changes.apply_setup(node, NodeAction::UnitStop { unit: Unit::Kubelet }).await?;
    }
    let started = SimulatedKubelets::start(client, nodes).await;
    started
        .map_err(|error| ExperimentError::Setup(format!("recoup could not simulate the kubelets: {error}")))
}
