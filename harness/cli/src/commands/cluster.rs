//! `recoup cluster`: manages kind clusters without running experiments.

use std::{path::Path, sync::Arc};

use anyhow::Result;
use recoup_clusters::{
    ClusterError, ClusterLock, ClusterRequest, Holder, Provider, ownership::Role, select::provider,
};
use recoup_engine::{heal, runtime};
use recoup_model::{cluster::topology::ProviderKind, remedy::Remedy};

use crate::{
    args,
    output::{advise, tell},
};

pub fn cluster(args: &args::Cluster) -> Result<()> {
    runtime::real_time()?.block_on(async {
        let provider = provider(ProviderKind::Kind);
        let text = match args {
            args::Cluster::Up { profile, kind_config, creation } => {
                let profile = kind_config.profile().or_else(|| profile.clone()).unwrap_or_default();
                up(&*provider, &creation.cluster_request(&profile)?).await?
            }
            args::Cluster::List => list(&*provider).await?,
            args::Cluster::Down { name } => {
                let _lock = lock(&*provider, name).await?;
                provider.delete(name, &|message| tell(&message)).await?;
                format!("deleted cluster {name}\n")
            }
        };
        advise(&text)
    })
}

async fn up(provider: &dyn Provider, requested: &ClusterRequest) -> Result<String> {
    provider.usable(requested).await?;
    let name = &requested.name;
    let _lock = lock(provider, name).await?;
    let (cluster, created) = provider.obtain(requested, &|message| tell(&message)).await?;
    let how = if created { "was created" } else { "already exists" };
    let version = &cluster.fingerprint().kubernetes;
    let down = Remedy::cluster_down(name);
    let state = match requested.profile.has_own_pod_network() {
        true => "its nodes will become Ready when you install your pod network",
        false => "is healthy",
    };
    Ok(format!("{name} {how} and {state}: Kubernetes {version}; delete it with: {down}\n"))
}

async fn list(provider: &dyn Provider) -> Result<String> {
    let mut clusters = provider.list().await?;
    clusters.sort_by(|a, b| a.name.cmp(&b.name));
    if clusters.is_empty() {
        let up = Remedy::ClusterUp { profile: "ha".to_owned(), name: None };
        tell(&format!("there is no kind cluster; `{up}` creates one"));
    }
    let lines = clusters.into_iter().map(|cluster| {
        let profile = cluster.profile.map(|profile| format!("profile {profile}"));
        let profile = profile.unwrap_or_else(|| "not created by recoup".to_owned());
        format!("{} ({profile}): {}\n", cluster.name, cluster.nodes.join(", "))
    });
    Ok(lines.collect())
}

/// Locks a cluster, so that it is not deleted during an experiment; `None` if it does not exist.
async fn lock(provider: &dyn Provider, name: &str) -> Result<Option<Arc<dyn ClusterLock>>> {
    let holder = Holder::this_process(Role::Maker, Path::new("."));
    match heal::lock(provider, name, &holder).await {
        Ok(lock) => Ok(lock),
        Err(error @ ClusterError::InUse { .. }) => Err(error.into()),
        // A cluster with broken nodes can still be deleted.
        Err(error) => {
            tracing::warn!(%error, name, "the cluster cannot be locked");
            Ok(None)
        }
    }
}
