//! Creates, adopts, lists and deletes kind clusters.

use std::sync::Arc;

use async_trait::async_trait;
use recoup_model::cluster::topology::ProviderKind;

use super::{
    agent, cleanup_partial,
    command::{KindCli, check_engine},
    config, connect,
    containers::{nodes, token},
    creation::{create, replace},
    docker::Docker,
    lock, name, network, node_image,
    nodes::KindNodes,
    ownership::{self, ClusterOwner},
    ready,
    reuse::{Existing, find_existing},
};
use crate::{
    Cluster, ClusterAccess, ClusterError, ClusterIdentity, ClusterLock, ClusterRequest, Holder,
    ListedCluster, Nodes, Progress, Provider,
    driver::Drivers,
    kubernetes::{
        client::outage::retrying_reads,
        objects::{
            api::ObjectApi,
            diagnosis::check_alarms,
            helm::{Kubeconfig, KubeconfigSource},
        },
    },
};

/// Provides kind clusters, through the `kind` binary and the Docker API.
#[derive(Clone, Debug, Default)]
pub struct KindProvider {
    /// See [`Provider::drivers`].
    pub drivers: Drivers,
}

/// Supplies the admin kubeconfig of the cluster with this name.
struct Administrator(String);

#[async_trait]
impl KubeconfigSource for Administrator {
    async fn kubeconfig(&self) -> Result<Kubeconfig, ClusterError> {
        let in_network = network::join(&Docker::connect().await?).await?;
        KindCli::default().kubeconfig(&self.0, in_network).await.map(Kubeconfig::Text)
    }
}

#[async_trait]
impl Provider for KindProvider {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Kind
    }

    fn drivers(&self) -> Drivers {
        self.drivers.clone()
    }

    async fn usable(&self, requested: &ClusterRequest) -> Result<(), ClusterError> {
        if !requested.adopt {
            name::check(&requested.name, &requested.profile)?;
        }
        // Where podman is used, Docker is usually missing, too.
        check_engine()?;
        let docker = Docker::connect().await?;
        let kind = KindCli::default().version().await?;
        network::check(&docker).await?;
        agent::program()?;
        if requested.adopt {
            // Do not check the nodes yet. One may be down because of another run that holds the lock, or
            // because of a killed run whose faults will be undone before the cluster is used.
            let exists = !docker.containers(&requested.name).await?.is_empty();
            return if exists { Ok(()) } else { Err(ClusterError::NoSuchCluster(requested.name.clone())) };
        }
        if let Existing::Usable { .. } = find_existing(&docker, requested).await? {
            return Ok(());
        }
        node_image::choose(&docker, &kind, requested).await.map(drop)
    }

    async fn list(&self) -> Result<Vec<ListedCluster>, ClusterError> {
        let docker = Docker::connect().await?;
        let mut listed = Vec::new();
        for (name, containers) in docker.clusters().await? {
            let profile = ClusterOwner::read(&docker, &containers).await?.map(|owner| owner.profile);
            let nodes = nodes(&containers).map(|node| node.name.clone()).collect();
            listed.push(ListedCluster { name, profile, nodes });
        }
        Ok(listed)
    }

    async fn obtain(
        &self,
        requested: &ClusterRequest,
        progress: Progress<'_>,
    ) -> Result<(Arc<dyn Cluster>, bool), ClusterError> {
        let docker = Docker::connect().await?;
        let version = KindCli::default().version().await?;
        network::check(&docker).await?;
        let (image, created) = match find_existing(&docker, requested).await? {
            Existing::Usable { image } => {
                progress(format!("using kind cluster {}", requested.name));
                match ready::wait(&docker, requested, ready::EXISTING).await {
                    Ok(()) => {
                        if requested.adopt {
                            ownership::keep(&docker, &requested.name).await?;
                        }
                        (image, false)
                    }
                    // Replace an unhealthy cluster, or the experiment would measure the effects of an earlier
                    // fault.
                    Err(why) if !requested.adopt => {
                        (replace(&docker, requested, &version, &why.to_string(), progress).await?, true)
                    }
                    Err(why) => return Err(why),
                }
            }
            Existing::Broken { why } => (replace(&docker, requested, &version, &why, progress).await?, true),
            // An adopted cluster must exist.
            Existing::Nothing if requested.adopt => {
                return Err(ClusterError::NoSuchCluster(requested.name.clone()));
            }
            Existing::Nothing => (create(&docker, requested, &version, progress).await?, true),
        };
        config::patch_warnings(&docker, requested).await.into_iter().for_each(progress);
        // An adopted cluster has no profile, and is used with whatever nodes it has.
        let profile = if requested.adopt { "" } else { &*requested.profile.name };
        let class = requested.ingress_class.as_deref();
        let connecting = connect::connect(docker, &requested.name, profile, &image, &version, class);
        let mut cluster = retrying_reads(connecting).await?;
        cluster.drivers = self.drivers();
        cluster.objects = ObjectApi::new(&cluster.api.lb)
            .with_kubeconfig(Administrator(requested.name.clone()))
            .patching_as(requested.field_manager)
            .into();
        check_alarms(&cluster.members).await?;
        super::dns::spread(&cluster.api.lb, requested).await?;
        cluster.skipped_nodes.describe().into_iter().for_each(progress);
        if !cluster.own {
            cluster.warnings().await.into_iter().for_each(progress);
        }
        Ok((Arc::new(cluster), created))
    }

    async fn delete(&self, name: &str, progress: Progress<'_>) -> Result<(), ClusterError> {
        let docker = Docker::connect().await?;
        let containers = docker.containers(name).await?;
        if containers.is_empty() {
            return Err(ClusterError::NoSuchCluster(name.to_owned()));
        }
        if token(&containers).is_none() && ClusterOwner::read(&docker, &containers).await?.is_none() {
            return Err(ClusterError::Foreign { name: name.to_owned() });
        }
        progress(format!("deleting kind cluster {name}"));
        KindCli::default().delete(name).await
    }
}

#[async_trait]
impl ClusterAccess for KindProvider {
    async fn lock(&self, cluster: &str, holder: &Holder) -> Result<Arc<dyn ClusterLock>, ClusterError> {
        let docker = Docker::connect().await?;
        cleanup_partial::give_precedence_to_creator(&docker, cluster).await?;
        lock::take(docker, cluster, holder).await
    }

    async fn identity(&self, cluster: &str) -> Result<Option<ClusterIdentity>, ClusterError> {
        let containers = Docker::connect().await?.containers(cluster).await?;
        let uid: Option<String> =
            nodes(&containers).min_by_key(|node| &node.name).map(|node| node.id.clone());
        Ok(Some(ClusterIdentity { uid, server: None }))
    }

    async fn client_config(&self, cluster: &str) -> Result<kube::Config, ClusterError> {
        super::connect::client_config(&Docker::connect().await?, cluster).await
    }

    async fn kubeconfig(&self, cluster: &str) -> Result<Option<String>, ClusterError> {
        KindCli::default().kubeconfig(cluster, false).await.map(Some)
    }

    async fn objects(&self, cluster: &str) -> Result<Arc<dyn crate::Objects>, ClusterError> {
        let docker = Docker::connect().await?;
        if docker.containers(cluster).await?.is_empty() {
            return Err(ClusterError::NoSuchCluster(cluster.to_owned()));
        }
        let (lb, ..) = connect::open_api(&docker, cluster).await?;
        Ok(Arc::new(ObjectApi::new(&lb).with_kubeconfig(Administrator(cluster.to_owned()))))
    }

    async fn nodes(&self, cluster: &str) -> Result<Arc<dyn Nodes>, ClusterError> {
        Ok(Arc::new(KindNodes::connect(Docker::connect().await?, cluster).await?))
    }
}
