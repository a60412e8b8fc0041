//! Runs the operator's controller in the test process, behind recoup's proxy. No image is needed.

#[path = "../src/widgets.rs"]
mod widgets;

use kube::Client;
use recoup::{Cluster, Experiment};

recoup::reaper!(REAPER);

/// The CRD and a Widget, without the operator's Deployment.
const SPEC: &str = "
    setup:
      - apply: {objects: [{apiVersion: v1, kind: Namespace, metadata: {name: widgets}}]}
      - apply: {files: [deploy/crd.yaml, deploy/widget.yaml], ready: false}
    streams:
      widgets: {reconcile: {object: widgets/widget/a, change: .spec.size, until: .status.size}}
";

#[tokio::test]
async fn the_controller_comes_through_an_expired_watch_and_a_refused_write() -> anyhow::Result<()> {
    let mut cluster = Cluster::get("single", REAPER).await?;
    let mut config = cluster.proxied()?.config()?;
    config.default_namespace = "widgets".to_owned();
    let controller = tokio::spawn(widgets::control(Client::try_from(config)?));

    let faults = Experiment::new()
        .spec(SPEC)
        .step("requests: {of: local, watches: expired, for: 3s}")
        .step("requests: {of: local, match: {verb: patch, subresource: status}, answer: 403, times: 2}")
        .assertion("watchesReturn: {within: 5s}")
        .assertion("noRetryStorm: {max: 5/s}")
        .assertion("gap: {of: widgets, max: 15s}");
    let outcome = cluster.inject(faults).await?.wait().await?.passed()?;
    println!("{outcome}");
    controller.abort();
    Ok(cluster.close().await?)
}
