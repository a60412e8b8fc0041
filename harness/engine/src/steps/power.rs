//! Checks that a driver powers off the node that it should, and waits until the machine has booted again.

use std::time::Duration;

use futures::future::try_join_all;
use recoup_clusters::{ClusterError, Poll};
use recoup_model::{
    record::event::Event,
    time::{Offset, Span},
};

use crate::{
    context::{Context, StepContext},
    error::{EngineError, ExperimentError},
};

/// Checks that the `nodes` of a `stopNode` step are off, and keeps checking until they are powered on. `injected` is
/// the outcome of the injection.
///
/// # Errors
/// An error that aborts the run if the driver is unreliable, because the next fault could affect any host. The
/// experiment then undoes its faults.
pub(super) async fn verify(
    context: &Context,
    nodes: &[String],
    injected: Result<(), ExperimentError>,
) -> Result<(), ExperimentError> {
    let abort_run = |error: ClusterError| ExperimentError::Run(EngineError::Cluster(error));
    match injected {
        Err(ExperimentError::Cluster(error @ ClusterError::Fence(_))) => return Err(abort_run(error)),
        injected => injected?,
    }
    try_join_all(nodes.iter().map(|node| context.cluster.confirm_power_off(node)))
        .await
        .map_err(abort_run)?;
    for node in nodes {
        let (cluster, node) = (context.cluster.clone(), node.clone());
        context.faults.spawn(async move { cluster.watch_power_off(&node).await.map_err(abort_run) });
    }
    Ok(())
}

/// Waits until a machine that was powered on responds, or its time limit expires. The budgets count from then.
pub(super) async fn await_boot(StepContext { context, step }: &StepContext, node: &str) {
    let Some(limit) = context.cluster.boot_timeout() else { return };
    let Context { cluster, recorder, .. } = context;
    recorder.progress(format!("waiting up to {} for {node} to boot", Span(limit)));
    let poll = Poll::new(Duration::from_secs(1), limit);
    let mut silent: Offset = recorder.clock().now();
    let has_responded: bool = loop {
        let asked: Offset = recorder.clock().now();
        if cluster.has_booted(node).await {
            recorder.progress(format!("{node} responded {} after power-on", Span(poll.elapsed())));
            break true;
        }
        silent = asked;
        if !poll.again().await {
            break false;
        }
    };
    recorder.record(Event::Booted { step: *step, node: node.to_owned(), silent, has_responded });
}
