//! `deletePods:` deletes pods of the workload through the API, and retries until the request succeeds.

use std::time::Duration;

use recoup_model::{
    faults::{DeletePods, Fault as _},
    record::event::Event,
};
use tokio::time::{Instant, sleep_until};

use crate::{context::Context, error::ExperimentError, signals::unless_cancelled};

/// The timeout of a request, and the time between two of them.
const ATTEMPT: Duration = Duration::from_secs(2);

pub(super) async fn delete(context: &Context, step: u32, fault: &DeletePods) -> Result<(), ExperimentError> {
    let mut pods = context.pods();
    pods.retain(|pod| pod.serves());
    context.shuffle(&mut pods);
    // Prefer pods on nodes that no earlier step has hit.
    let hit = context.all_hit();
    pods.sort_by_key(|pod| pod.node.as_ref().is_some_and(|node| hit.contains(node)));
    pods.truncate(fault.count as usize);
    if pods.is_empty() {
        return Err(ExperimentError::NoTarget("no ready pod of the workload to delete".into()));
    }
    let grace = Some(fault.grace);
    let reused = pods.first().filter(|_| fault.reuse_address).cloned();
    let names: Vec<String> = pods.into_iter().map(|pod| pod.name).collect();
    let description = format!("{}: {}", fault.describe(""), names.join(", "));
    let deadline = Instant::now() + fault.within.0;
    let context = context.begin_step(step, "deletePods", &[], description).context;
    context.clone().spawn(async move {
        let granted = loop {
            let next = Instant::now() + ATTEMPT;
            let sent = context.recorder.clock().now();
            let refused = context.cluster.delete_pods(None, &names, grace, ATTEMPT).await.err();
            let granted = refused.is_none();
            context.recorder.record(Event::DeletionAnswered { step, pods: names.clone(), sent, refused });
            if granted || next >= deadline || context.cancel.is_cancelled() {
                break granted;
            }
            sleep_until(next).await;
        };
        let Some(pod) = reused.filter(|_| granted) else { return Ok(()) };
        let limit = deadline.saturating_duration_since(Instant::now());
        let reusing = context.cluster.reuse_address(&pod, limit);
        if let Ok(reused) = unless_cancelled(&context.cancel, reusing).await {
            reused?;
            let (name, address) = (pod.name, pod.ip.unwrap_or_default());
            context.recorder.note(format!("a pod of another Service got {address}, the address of {name}"));
        }
        Ok(())
    });
    Ok(())
}
