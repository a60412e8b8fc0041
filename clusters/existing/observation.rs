//! Prepares `recoup observe`: connects to the cluster, deploys the workload if one is requested, and chooses the streams.

use std::path::Path;

use recoup_model::{
    cluster::observation::{Observation, Route},
    probes::{ProbeSpecs, Rate, RateSpec, Stream},
    remedy::Remedy,
    suite::WorkloadSpec,
};
use tokio_util::sync::CancellationToken;

use super::{
    access::{ObservationOptions, Observed, connect},
    kubeconfig::KubeconfigOptions,
    provider::ExistingProvider,
    workload::OwnWorkload,
};
use crate::{Cluster, ClusterError, Holder, Provider, ownership::Role};

/// Connects, and tries each probe once. If interrupted, returns fewer streams.
///
/// # Errors
/// If the kubeconfig cannot be used, the server does not answer, or a requested workload cannot be deployed.
pub async fn observe(
    options: &ObservationOptions,
    interrupted: &CancellationToken,
) -> Result<Observed, ClusterError> {
    let mut found = connect(&options.kubeconfig, options.namespace.clone()).await?;
    found.add_urls(options).await?;
    if let Some(image) = &options.workload_image {
        let (kubeconfig, context) = (&options.kubeconfig, &found.cluster.fingerprint.cluster);
        let (workload, streams, missing) =
            place_workload(kubeconfig, image, context, options.rate, interrupted).await?;
        found.cluster.workload = Some(workload);
        found.streams = streams;
        found.not_testable.extend(missing);
    } else {
        found.not_testable.push("how soon pods start: no image was given (--workload-image)".into());
        if options.urls.is_empty() {
            found.not_testable.push("a workload: neither --url nor --workload-image was given".into());
        }
    }
    found.choose_streams(options).await;
    if found.streams.is_empty() {
        if let Some(workload) = &found.cluster.workload {
            for left in workload.cluster.delete_own_objects().await {
                tracing::warn!("{left}");
            }
        }
        let refused = found.not_testable.join("; ");
        let why = format!(
            "nothing can be observed: {refused}; `{}` prints a manifest with the permissions that recoup needs",
            Remedy::Permissions
        );
        return Err(ClusterError::Kubeconfig { why, source: None });
    }
    Ok(found)
}

/// Deploys the workload from an image that the nodes can pull. Also returns the streams to observe and what is not
/// testable; both are empty if this is interrupted.
async fn place_workload(
    kubeconfig: &KubeconfigOptions,
    image: &str,
    context: &str,
    rate: Rate,
    interrupted: &CancellationToken,
) -> Result<(OwnWorkload, Vec<Stream>, Vec<String>), ClusterError> {
    let kubeconfig = KubeconfigOptions { context: Some(context.to_owned()), ..kubeconfig.clone() };
    let provider = ExistingProvider::new(kubeconfig, Some(image.to_owned()), false);
    let lock = provider.lock(context, &Holder::this_process(Role::Run, Path::new("."))).await?;
    let workload = WorkloadSpec::default();
    let placing = async {
        let cluster = provider.connect(&|message| tracing::debug!("{message}")).await?;
        let fixture = tokio::select! {
            fixture = cluster.fixture(&workload) => Some(fixture?),
            () = interrupted.cancelled() => None,
        };
        Ok::<_, ClusterError>((cluster, fixture))
    };
    let (cluster, fixture) = match placing.await {
        Ok(placed) => placed,
        Err(error) => {
            lock.clean_up().await;
            return Err(error);
        }
    };
    let mut own = OwnWorkload::new(cluster, lock);
    let Some(fixture) = fixture else { return Ok((own, Vec::new(), Vec::new())) };
    own.unrouted = fixture.unrouted;
    let left_out = own.cluster.left_out.describe();
    let on = RateSpec { enabled: Some(true), ..RateSpec::default() };
    let probes = ProbeSpecs { convergence: on, scheduling: on, ..ProbeSpecs::default() };
    let nodes = own.cluster.fingerprint.nodes.iter().filter(|node| !own.unrouted.contains(&node.name));
    let requests = nodes.map(|node| Observation::Workload { from: node.name.clone(), to: Route::Service });
    let streams = requests.map(|request| Stream::new(request, rate));
    let converge = probes.convergence().map(|rate| Stream::new(Observation::Converge, rate));
    let schedule = probes.scheduling().map(|rate| Stream::new(Observation::Schedule, rate));
    let streams: Vec<Stream> = streams.chain(converge).chain(schedule).collect();
    let streams = streams.into_iter().filter(|stream| own.cluster.observes(&stream.observation)).collect();
    let missing = fixture.preconditions.into_iter().map(|(finding, remedy)| format!("{finding}; {remedy}"));
    Ok((own, streams, missing.chain(left_out).collect()))
}
