//! Changes the flags of static pods on every control plane node (`flags:`), and the mode of kube-proxy. Both
//! are set before the baseline, and restored together with the rest of the setup.
//!
//! etcd members and API servers restart one at a time, so that the API stays available. Instances that share
//! a lease may restart together: only one of them works at any time.

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use recoup_clusters::ClusterError;
use recoup_model::{
    action::{NodeAction, ProcessId, StaticPod},
    actions::Action,
    await_process::ProcessChange,
    cluster::{configuration::Configuration, topology::NodeRole},
    faults::ProxyModeChange,
    plan::Plan,
    record::event::Activity,
    time::Span,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

use super::leases::{HeldLease, lease_holder, lease_of};
use crate::{
    await_process::ProcessWaitResult,
    context::Context,
    error::ExperimentError,
    signals::unless_cancelled,
    steps::apply_change,
    undo::undo_log::{Entry, SETUP, Scope},
};

/// The timeout for a static pod to restart. An API server may drain for a minute before it exits, and the
/// kubelet reads its manifests every 20 s. See `FileCheckFrequency` in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/kubelet/apis/config/v1beta1/defaults.go>.
const RESTART_LIMIT: Duration = Duration::from_secs(150);
/// Replaces [`RESTART_LIMIT`] after the run is cancelled, when the user is waiting for recoup to exit.
const RESTART_LIMIT_CANCELLED: Duration = Duration::from_secs(30);
/// A node restores its flags and stops its relay by itself if the harness has not extended the deadline for
/// this long.
pub const FLAGS_LIFE: Duration = Duration::from_secs(180);
pub(crate) const EXTEND_PERIOD: Duration = Duration::from_secs(45);

/// Extends the nodes' deadlines for changed flags until the returned task is dropped.
pub(crate) fn extend_deadlines(context: &Context) -> JoinSet<()> {
    let context = context.clone();
    let mut task = JoinSet::new();
    task.spawn(async move {
        loop {
            sleep(EXTEND_PERIOD).await;
            let _held = context.changes.lock_flag_deadlines().await;
            let entries = context.changes.undo_log().pending_in(Scope::Experiment..).into_iter();
            // Relays outlive experiments and extend their own deadlines. The canaries' deadline already
            // covers the entire experiment.
            let entries = entries.filter(|entry| {
                !matches!(entry.undo, Action::Node(NodeAction::RelayStop | NodeAction::CanariesRemove))
            });
            join_all(entries.map(|entry| extend_deadline(&context, entry))).await;
        }
    });
    task
}

pub(crate) async fn extend_deadline(context: &Context, entry: Entry) {
    let Some(Action::Node(set)) = entry.note(FLAGS_LIFE) else { return };
    if let Err(error) = context.changes.apply_setup(&entry.node, set).await {
        context.recorder.note(format!(
            "{} may undo its setup too early, because recoup could not extend its deadline: {error}",
            entry.node
        ));
    }
}

/// Sets the plan's flags and kube-proxy mode, and returns the cluster's new configuration.
///
/// # Errors
/// If a node rejects the change, a process does not start with its flags, or the cluster does not become
/// healthy. [`restore`] restores the flags that were already set.
pub(crate) async fn set(context: &Context, plan: &Plan) -> Result<Configuration, ExperimentError> {
    require_health(context).await?;
    for (pod, args) in &plan.flags {
        let mut nodes = context.nodes(NodeRole::ControlPlane);
        let holder = lease_holder(context, *pod).await;
        nodes.sort_by_key(|node| Some(node) == holder.as_ref());
        let runs_with = NodeAction::RunsWith { pod: *pod, args: args.clone() };
        let mut unchanged = Vec::new();
        for node in nodes {
            if context.cluster.act(&node, &runs_with).await?.processes.is_empty() {
                unchanged.push(node);
            }
        }
        let flags = describe_flags(*pod, args);
        for batch in split_into_batches(*pod, &unchanged) {
            context.recorder.progress_of(
                Activity::Preparation,
                format!("{}: setting {flags} on {}", plan.id, batch.join(", ")),
            );
            let changes = batch.iter().map(|node| set_on_node(context, node, *pod, args, &runs_with));
            join_all(changes).await.into_iter().collect::<Result<(), _>>()?;
            require_health(context).await?;
        }
    }
    if let Some(mode) = plan.kube_proxy_mode {
        context.recorder.progress_of(
            Activity::Preparation,
            format!("{}: changing the mode of kube-proxy to {mode}", plan.id),
        );
        apply_change(context, &ProxyModeChange(mode)).await.map_err(ExperimentError::in_setup)?;
        require_health(context).await?;
    }
    Ok(context.cluster.configuration_now().await?)
}

/// Groups the nodes whose flags change together. The first batch is always a single node, so that the other
/// instances keep working if the component rejects the flags.
fn split_into_batches(pod: StaticPod, nodes: &[String]) -> impl Iterator<Item = &[String]> {
    let (first, rest) = nodes.split_at(nodes.len().min(1));
    let size = if lease_of(pod).is_some() { usize::MAX } else { 1 };
    first.chunks(1).chain(rest.chunks(size))
}

/// True if both undos restart instances that share a lease.
fn may_restore_together(a: &Action, b: &Action) -> bool {
    a == b && matches!(a, Action::Node(NodeAction::ManifestRestore { pod }) if lease_of(*pod).is_some())
}

/// Formats a process with its flags, for example `etcd --quota-backend-bytes=67108864`.
pub fn describe_flags(pod: StaticPod, args: &BTreeMap<String, String>) -> String {
    let flags: Vec<String> = args.iter().map(|(flag, value)| format!("--{flag}={value}")).collect();
    format!("{} {}", pod.process(), flags.join(" "))
}

async fn set_on_node(
    context: &Context,
    node: &str,
    pod: StaticPod,
    args: &BTreeMap<String, String>,
    runs_with: &NodeAction,
) -> Result<(), ExperimentError> {
    check_quota(context, node, pod, args).await?;
    let lease = HeldLease::find(context, pod, node).await;
    let mut known = running(context, node, pod).await?;
    context.register_undo(SETUP, node, NodeAction::ManifestRestore { pod }, FLAGS_LIFE).await?;
    let change = NodeAction::ManifestArgs { pod, args: args.clone() };
    context.changes.apply_setup(node, change).await?;
    let began = Instant::now();
    while began.elapsed() < RESTART_LIMIT {
        let restarted = await_restart(context, node, pod, &known, began).await?;
        let found = context.cluster.act(node, runs_with).await?.processes;
        if found.iter().any(|process| !known.contains(&process.id)) {
            if let Some(lease) = lease {
                lease.release(context).await;
            }
            return Ok(());
        }
        // The new process still has the old flags. Wait for the next one.
        known.extend(restarted.report.processes.into_iter().map(|process| process.id));
    }
    let flags = describe_flags(pod, args);
    let limit = Span(RESTART_LIMIT);
    Err(ExperimentError::Flags(format!(
        "{flags} did not start on {node} within {limit}; check that the component accepts these flags"
    )))
}

/// Rejects an etcd quota that the database has already used up. etcd would raise an alarm that remains after
/// the quota is restored. See <https://etcd.io/docs/v3.5/op-guide/maintenance/#space-quota>.
async fn check_quota(
    context: &Context,
    node: &str,
    pod: StaticPod,
    args: &BTreeMap<String, String>,
) -> Result<(), ExperimentError> {
    let quota = args.get("quota-backend-bytes").filter(|_| pod == StaticPod::Etcd);
    let Some(quota) = quota.and_then(|quota| quota.parse::<u64>().ok()) else { return Ok(()) };
    let Some(space) = context.cluster.act(node, &NodeAction::ReadEtcdSpace).await?.space else {
        return Ok(());
    };
    // Leave 25 % headroom for the cluster's own writes before the experiment begins.
    if space.size + space.size / 4 > quota {
        return Err(ExperimentError::Flags(format!(
            "etcd's database on {node} already uses {} bytes, and the quota is {quota}; raise \
             quota-backend-bytes, or defragment the database",
            space.size
        )));
    }
    Ok(())
}

/// Restores all flags, the last change first.
///
/// Ctrl-C only shortens the waits: at most [`RESTART_LIMIT_CANCELLED`] between two restarts, so that etcd
/// keeps its quorum, and no wait after the last restart.
///
/// # Errors
/// The first error, after trying to restore all flags. Flags that were not restored stay in the undo log.
pub(crate) async fn restore(context: &Context) -> Result<(), ExperimentError> {
    let mut entries = context.changes.undo_log().pending_in(Scope::Experiment..);
    entries.retain(|entry| matches!(entry.undo, Action::Node(NodeAction::ManifestRestore { .. })));
    if entries.is_empty() {
        return Ok(());
    }
    if let Err(error) = require_health(context).await {
        // Restore the flags anyway.
        context.recorder.note(error.to_string());
    }
    let batches: Vec<&[Entry]> = entries.chunk_by(|a, b| may_restore_together(&a.undo, &b.undo)).collect();
    let mut outcome = Ok(());
    for (left, batch) in (0..batches.len()).rev().zip(batches) {
        let restored = join_all(batch.iter().map(|entry| restore_on_node(context, entry, left == 0))).await;
        outcome = restored.into_iter().fold(outcome, Result::and);
    }
    outcome
}

async fn restore_on_node(context: &Context, entry: &Entry, is_last: bool) -> Result<(), ExperimentError> {
    let Action::Node(NodeAction::ManifestRestore { pod }) = entry.undo else { return Ok(()) };
    let node = &entry.node;
    context.recorder.progress(format!("restoring the flags of {} on {node}", pod.process()));
    let lease = HeldLease::find(context, pod, node).await;
    let held = context.changes.lock_flag_deadlines().await;
    let before = running(context, node, pod).await?;
    if !context.changes.undo_unrecorded(entry).await? {
        let name = pod.process();
        return Err(ExperimentError::Flags(format!(
            "{name} on {node} lost its changed flags before recoup restored them"
        )));
    }
    drop(held);
    let recovering = recover(context, node, pod, &before, lease);
    if is_last { unless_cancelled(&context.cancel, recovering).await? } else { recovering.await }
}

/// Waits until the pod has restarted with its original flags, and the cluster is healthy.
async fn recover(
    context: &Context,
    node: &str,
    pod: StaticPod,
    before: &[ProcessId],
    lease: Option<HeldLease>,
) -> Result<(), ExperimentError> {
    let began = Instant::now();
    let cancelled = async {
        context.cancel.cancelled().await;
        sleep_until(began + RESTART_LIMIT_CANCELLED).await;
    };
    let restarted = tokio::select! {
        awaited = await_restart(context, node, pod, before, began) => awaited?.seen.is_some(),
        () = cancelled => false,
    };
    if !restarted {
        let name = pod.process();
        let waited = Span(began.elapsed());
        return Err(ExperimentError::Flags(format!(
            "{name} did not start on {node} with its original flags within {waited}"
        )));
    }
    if let Some(lease) = lease {
        lease.release(context).await;
    }
    require_health(context).await
}

/// Waits for a process of the pod that is not in `known`. Times out [`RESTART_LIMIT`] after `began`.
async fn await_restart(
    context: &Context,
    node: &str,
    pod: StaticPod,
    known: &[ProcessId],
    began: Instant,
) -> Result<ProcessWaitResult, ClusterError> {
    let limit = RESTART_LIMIT.saturating_sub(began.elapsed());
    context.await_process(node, pod.process(), ProcessChange::OtherThan(known.to_vec()), limit).await
}

async fn running(context: &Context, node: &str, pod: StaticPod) -> Result<Vec<ProcessId>, ClusterError> {
    let found = context.cluster.act(node, &NodeAction::Inspect { process: pod.process() }).await?;
    Ok(found.processes.into_iter().map(|process| process.id).collect())
}

/// Waits for a healthy cluster. If a restarted etcd member is not back yet, the next restart would cost the
/// quorum.
pub(crate) async fn require_health(context: &Context) -> Result<(), ExperimentError> {
    let began = Instant::now();
    let problems = context.wait_until_healthy().await;
    if problems.is_empty() {
        return Ok(());
    }
    let problems = problems.join("; ");
    let waited = Span(began.elapsed());
    Err(ExperimentError::Flags(format!("the cluster did not become healthy within {waited}: {problems}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The simulation cannot change the flags of etcd or API servers, so no other test shows this.
    #[test]
    fn only_instances_that_share_a_lease_restart_together() {
        let nodes = ["cp1", "cp2", "cp3"].map(str::to_owned);
        let sizes = |pod| split_into_batches(pod, &nodes).map(<[String]>::len).collect::<Vec<_>>();
        let undo = |pod| Action::Node(NodeAction::ManifestRestore { pod });
        for pod in [StaticPod::Etcd, StaticPod::KubeApiserver] {
            assert_eq!(sizes(pod), [1, 1, 1]);
            assert!(!may_restore_together(&undo(pod), &undo(pod)));
        }
        for pod in [StaticPod::KubeControllerManager, StaticPod::KubeScheduler] {
            assert_eq!(sizes(pod), [1, 2]);
            assert!(may_restore_together(&undo(pod), &undo(pod)));
            assert!(!may_restore_together(&undo(pod), &undo(StaticPod::Etcd)));
        }
    }
}
