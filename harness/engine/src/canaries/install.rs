//! Installs the canaries. They are removed when the experiment finishes.

use std::{sync::Arc, time::Duration};

use futures::future::try_join_all;
use recoup_clusters::{Cluster, Poll, kubernetes::Subscription};
use recoup_model::{
    action::{Capability, NodeAction},
    actions::{ApiAction, MARK, Part, PatchKind},
    cluster::objects::ObjectRef,
    faults::{Patch, Target},
    history::{Node, Resource, WatchTarget},
    plan::ResolvedPlan,
    record::event::Activity,
    state::{
        canaries::{self, Canary, NAMESPACES, REUSED},
        placement::Placement,
    },
    time::Span,
};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{
    Canaries, Inspector,
    operations::{self, TIMEOUT},
};
use crate::{
    context::Context,
    error::ExperimentError,
    perform::{SHORT_RETRY_TIMEOUT, request_with_retries},
    probing::{following::RecordFollower, history},
    steps::apply_change,
    undo::undo_log::SETUP,
};

/// If recoup is killed, a node removes the canaries' files by itself this long after the planned end of the
/// steps.
const NODE_DEADLINE: Duration = Duration::from_secs(1800);

/// A guard that records the history of the canaries until it is dropped.
pub(crate) struct Recording {
    cluster: Arc<dyn Cluster>,
    _subscription: Option<Subscription>,
    inspections: JoinSet<()>,
}

impl Drop for Recording {
    fn drop(&mut self) {
        if let Some(watches) = self.cluster.watches() {
            NAMESPACES.into_iter().for_each(|namespace| watches.stop(namespace));
        }
    }
}

/// Installs the plan's canaries, and waits until they satisfy every state rule. The history of the Node
/// objects must already be recording.
pub(crate) async fn install(
    context: &Context,
    plan: &ResolvedPlan,
) -> Result<Option<Recording>, ExperimentError> {
    let selected: Vec<&Canary> = canaries::named(&plan.state.canaries).collect();
    if selected.is_empty() {
        return Ok(None);
    }
    context.recorder.progress_of(Activity::Preparation, format!("{}: starting the canaries", plan.id));
    let placement = place(context, plan).await?;
    let mut nodes = vec![placement.node.clone(), placement.other_node.clone()];
    nodes.dedup();
    nodes.retain(|_| placement.has_journal);
    let canaries = context.setup.init_canaries(|| Canaries { placement, inspector: Inspector::new(&nodes) });
    try_join_all(nodes.iter().map(|node| prepare_node(context, plan, node))).await?;
    let targets = create_cluster_objects(context, &selected, &canaries.placement).await?;
    let mut recording = Recording {
        cluster: Arc::clone(&context.cluster),
        _subscription: history::record(&*context.cluster, &context.recorder, &targets).await,
        inspections: JoinSet::new(),
    };
    try_join_all(selected.iter().map(|canary| operations::run(context, plan, &canary.install))).await?;
    await_healthy(context, plan).await?;
    if let Some(node) = canaries.inspector.inspect(context).await.first() {
        return Err(ExperimentError::Canaries(format!(
            "the node agent could not inspect the canaries on {node}"
        )));
    }
    let context = context.clone();
    recording.inspections.spawn(async move {
        if let Some(canaries) = context.setup.canaries() {
            canaries.inspector.run(&context).await;
        }
    });
    Ok(Some(recording))
}

/// Chooses nodes for the canaries. Uses nodes that already run recoup's pods, because those nodes are known
/// to accept them.
pub(crate) async fn place(context: &Context, plan: &ResolvedPlan) -> Result<Placement, ExperimentError> {
    let nodes = match context.targets(&Target::WorkloadNode, 2).await {
        Ok(nodes) => nodes,
        Err(_) => context.targets(&Target::WorkloadNode, 1).await?,
    };
    let mut following = RecordFollower::new(context, plan);
    let mut known = following.judge().history().all::<Node>(Resource::Node, context.recorder.clock().now());
    let [.., storage] =
        known.find(|node| node.meta.name == nodes[0]).map(|node| node.allocatable.0).unwrap_or_default();
    Ok(Placement {
        namespace: NAMESPACES[0].to_owned(),
        has_simulated_pods: false,
        node: nodes[0].clone(),
        other_node: nodes[nodes.len() - 1].clone(),
        template: context.cluster.pod_template(),
        has_journal: context.cluster.capabilities().contains(&Capability::Signal),
        most_storage: storage / 1000 * 6 / 10,
    })
}

pub(crate) async fn prepare_node(
    context: &Context,
    plan: &ResolvedPlan,
    node: &str,
) -> Result<(), ExperimentError> {
    let steps = plan
        .steps
        .iter()
        .map(|step| step.longest().0 + step.fault().delays_next().0 + step.fault().set_up().0);
    let deadline = steps.sum::<Duration>() + plan.baseline.0 + plan.observed().0 + NODE_DEADLINE;
    context.register_undo(SETUP, node, NodeAction::CanariesRemove, deadline).await?;
    context.changes.apply_setup(node, NodeAction::CanariesPrepare).await?;
    Ok(())
}

/// Labels the node and creates the cluster-scoped objects, each with its own undo. Returns the watches that
/// the canaries need.
async fn create_cluster_objects(
    context: &Context,
    selected: &[&Canary],
    placement: &Placement,
) -> Result<Vec<WatchTarget>, ExperimentError> {
    for canary in selected {
        label_node(context, canary, placement).await?;
    }
    let manifests: Vec<&Value> = selected.iter().flat_map(|canary| canary.manifests()).collect();
    let has_custom_resources =
        manifests.iter().any(|manifest| manifest["kind"] == Resource::Canary.names().1);
    let resources = Resource::ALL.iter().filter(|one| {
        one.is_namespaced() && one.has_history() && (**one != Resource::Canary || has_custom_resources)
    });
    let mut targets: Vec<WatchTarget> =
        resources.map(|resource| resource.in_namespace(NAMESPACES[0])).collect();
    targets.push(Resource::Pod.in_namespace("kube-system"));
    let mut objects: Vec<Value> = selected.iter().flat_map(|canary| canary.cluster_objects.clone()).collect();
    let is_reused = provide_reusable_namespace(context).await?;
    objects.extend((!is_reused).then(|| namespace(NAMESPACES[0])));
    if manifests.iter().any(|manifest| manifest["metadata"]["namespace"] == NAMESPACES[1]) {
        objects.push(namespace(NAMESPACES[1]));
        targets.extend(
            [Resource::Pod, Resource::ConfigMap].map(|resource| resource.in_namespace(NAMESPACES[1])),
        );
        targets.push(Resource::Namespace.in_cluster());
    }
    for manifest in objects {
        create_with_undo(context, manifest).await?;
    }
    if is_reused {
        // Undos run in reverse order, and a PV can be removed only after its PVC.
        context.register_undo(SETUP, "", ApiAction::RemoveCanaries, Duration::ZERO).await?;
    }
    Ok(targets)
}

/// Adds the canary's labels to its node, until the setup is removed.
pub(crate) async fn label_node(
    context: &Context,
    canary: &Canary,
    placement: &Placement,
) -> Result<(), ExperimentError> {
    if canary.node_labels.is_empty() {
        return Ok(());
    }
    let patch = Patch {
        object: ObjectRef::global("Node", &placement.node),
        with: placement.substitute_in(&json!({"metadata": {"labels": canary.node_labels}})),
        kind: PatchKind::Merge,
        duration: None,
        may_destroy_data: true,
        effects: Vec::new(),
    };
    apply_change(context, &patch).await
}

/// If recoup created the cluster, creates a namespace that later experiments reuse, because deleting a
/// namespace takes up to 10 s. Returns whether the cluster has such a namespace.
async fn provide_reusable_namespace(context: &Context) -> Result<bool, ExperimentError> {
    let cluster = &*context.cluster;
    let object = ObjectRef::global("Namespace", NAMESPACES[0]);
    let read = ApiAction::Get { object: object.clone(), part: Part::Whole };
    if let Some(existing) = request_with_retries(cluster, &read, SHORT_RETRY_TIMEOUT).await?.found.now {
        let metadata = &existing["metadata"];
        return Ok(metadata["labels"][REUSED] == "true" && metadata["deletionTimestamp"].is_null());
    }
    let fingerprint = cluster.fingerprint();
    if fingerprint.provider.needs_context() || fingerprint.profile.is_empty() {
        return Ok(false);
    }
    let mut manifest = namespace(NAMESPACES[0]);
    manifest["metadata"]["labels"][REUSED] = json!("true");
    request_with_retries(
        cluster,
        &ApiAction::Create { object, manifest, within: Span(SHORT_RETRY_TIMEOUT) },
        SHORT_RETRY_TIMEOUT,
    )
    .await?;
    Ok(true)
}

pub(crate) fn namespace(name: &str) -> Value {
    // The namespace must be privileged, because the journal is a hostPath volume.
    let labels =
        json!({"app.kubernetes.io/managed-by": "recoup", "pod-security.kubernetes.io/enforce": "privileged"});
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}})
}

/// Creates a cluster-scoped object. If another object already has that name, the request fails and the undo
/// does not delete the other object.
pub(crate) async fn create_with_undo(context: &Context, mut manifest: Value) -> Result<(), ExperimentError> {
    let mark = context.changes.undo_log().mark(SETUP);
    let object = ObjectRef::of_manifest(&manifest, None);
    manifest["metadata"]["labels"][MARK] = json!(mark);
    let is_definition = manifest["kind"] == "CustomResourceDefinition";
    let undo = ApiAction::Remove { object: object.clone(), mark: Some(mark), with_dependents: false };
    context.register_undo(SETUP, "", undo, Duration::ZERO).await?;
    let creation = ApiAction::Create { object: object.clone(), manifest, within: Span(SHORT_RETRY_TIMEOUT) };
    context.changes.inject(SETUP, "", creation.into()).await?;
    if is_definition {
        request_with_retries(
            &*context.cluster,
            &ApiAction::AwaitReady { objects: vec![object], within: Span(TIMEOUT) },
            SHORT_RETRY_TIMEOUT,
        )
        .await?;
    }
    Ok(())
}

async fn await_healthy(context: &Context, plan: &ResolvedPlan) -> Result<(), ExperimentError> {
    let mut following = RecordFollower::new(context, plan);
    let poll = Poll::new(Duration::from_millis(500), TIMEOUT);
    let mut problem = None;
    // The delay before the first poll lets the watches deliver the last created object.
    while poll.again().await {
        problem = following.judge().canary_problem(context.recorder.clock().now());
        if problem.is_none() {
            return Ok(());
        }
    }
    Err(ExperimentError::Canaries(format!(
        "the canaries did not become healthy within {}: {}",
        Span(TIMEOUT),
        problem.unwrap_or_default()
    )))
}
