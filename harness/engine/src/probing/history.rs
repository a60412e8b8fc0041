//! Records the history of objects during an experiment, and waits until their state has converged.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use recoup_clusters::{
    Observer, Poll,
    kubernetes::{Subscription, WORKLOAD_NAMESPACE},
};
use recoup_model::{
    history::{HistoryEntry, Resource, WatchTarget},
    plan::ResolvedPlan,
    state::canaries::NAMESPACES,
};

use super::following::RecordFollower;
use crate::{context::Context, record::recorder::Recorder};

/// Longer than the time limit of any rule, including the informers' back-off after an API outage.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(300);
const PROGRESS_PERIOD: Duration = Duration::from_secs(15);

/// Records the history of the targets until the subscription is dropped. A simulated cluster has no history.
pub(crate) async fn record(
    observer: &dyn Observer,
    recorder: &Recorder,
    targets: &[WatchTarget],
) -> Option<Subscription> {
    let recorder = recorder.clone();
    let sink = move |entry: HistoryEntry| match &entry {
        // Records are published in bundles, so they must not list unrelated namespaces.
        HistoryEntry::Changed(object) | HistoryEntry::Removed(object)
            if object.resource == Resource::Namespace && !NAMESPACES.contains(&&*object.name) => {}
        _ => recorder.record_history(entry),
    };
    Some(observer.watches()?.subscribe(targets, Arc::new(sink)).await)
}

/// Records the history of the nodes, of the echo pods, and of the objects in the application's namespaces.
pub(crate) async fn record_experiment(context: &Context, plan: &ResolvedPlan) -> Option<Subscription> {
    // The players of a game day may change anything.
    if plan.gameday.is_some() {
        return None;
    }
    let mut targets: BTreeSet<WatchTarget> =
        [Resource::Node.in_cluster(), Resource::Pod.in_namespace(WORKLOAD_NAMESPACE)].into();
    if let Some(application) = context.setup.application() {
        for namespace in application.namespaces().await {
            if namespace != "kube-system" && !NAMESPACES.contains(&&*namespace) {
                targets.extend(
                    Resource::OF_APPLICATIONS.iter().map(|resource| resource.in_namespace(&namespace)),
                );
            }
        }
    }
    record(&*context.cluster, &context.recorder, &Vec::from_iter(targets)).await
}

/// Waits until every state rule that affects the verdict is satisfied or has exceeded its time limit.
pub(crate) async fn await_convergence(context: &Context, plan: &ResolvedPlan) {
    if !plan.state.is_enforced() || context.cluster.watches().is_none() {
        return;
    }
    let poll = Poll::new(Duration::from_secs(1), CONVERGENCE_TIMEOUT);
    let mut following = RecordFollower::new(context, plan);
    let mut awaited = || following.judge().awaited_state(context.recorder.clock().now());
    let mut next_report = PROGRESS_PERIOD;
    loop {
        let unread = crate::canaries::final_state::read(context, &plan.state.final_state).await.err();
        let mut reason =
            unread.map(|failure| format!("recoup cannot list the canaries: {failure}")).or_else(&mut awaited);
        if let (None, Some(canaries)) = (&reason, context.setup.canaries()) {
            canaries.inspector.inspect(context).await;
            reason = awaited();
        }
        let Some(reason) = reason else { return };
        if poll.elapsed() >= next_report {
            next_report *= 2;
            context.recorder.progress(format!("waiting for the state to converge: {reason}"));
        }
        if !poll.again().await {
            return;
        }
    }
}
