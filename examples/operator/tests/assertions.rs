//! A test with its own assertions: it stops the API server, checks that its client fails, and then undoes the
//! fault.

use std::time::Duration;

use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use recoup::{Cluster, Experiment};

recoup::reaper!(REAPER);

#[tokio::test]
async fn a_client_works_again_after_an_api_outage() -> anyhow::Result<()> {
    let mut cluster = Cluster::get("single", REAPER).await?;
    let namespaces: Api<Namespace> = Api::all(cluster.client()?);
    let before = namespaces.get("default").await?;

    let outage = Experiment::new()
        .step("staticPod: {pod: kube-apiserver, on: controlPlanes, for: 2m}")
        .milestone("{name: API back, when: {stable: api/write/lb/reused}, since: undo, within: none}");
    let fault = cluster.inject(outage).await?;
    // If this fails, the panic undoes the fault.
    let during = tokio::time::timeout(Duration::from_secs(2), namespaces.get("default")).await;
    assert!(!matches!(during, Ok(Ok(_))), "the API server responded during the outage");

    let outcome = fault.undo().await?.passed()?;
    println!("{outcome}");
    assert!(outcome.milestone("API back")? < Duration::from_secs(60));
    assert_eq!(namespaces.get("default").await?.metadata.uid, before.metadata.uid);
    Ok(())
}
