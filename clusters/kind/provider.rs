//! Creates, adopts, lists and deletes kind clusters.

use std::sync::Arc;

use async_trait::async_trait;
use recoup_model::{
    cluster::topology::ProviderKind,
    figure,
    remedy::{Remedy, RunOn},
};
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::{
    agent, audit, cleanup_partial,
    command::{Kind, check_engine, scratch},
    config, connect,
    containers::{Container, nodes, token},
    crash_loop,
    docker::Docker,
    doctor::resource_warnings,
    first_workload, lock, name, network, node_image,
    nodes::KindNodes,
    ownership::{self, ClusterOwner},
    ready,
};
use crate::{
    Cluster, ClusterError, ClusterLock, ClusterRequest, Discarded, Holder, ListedCluster, Nodes, NotedUndo,
    Progress, Provider,
    driver::Drivers,
    kubernetes::objects::{
        api::ObjectApi,
        diagnosis::check_alarms,
        helm::{Kubeconfig, KubeconfigSource},
        own_objects::OBJECTS,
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
        Kind::default().kubeconfig(&self.0, in_network).await.map(Kubeconfig::Text)
    }
}

/// The state of the cluster with the requested name.
enum Existing {
    Nothing,
    Usable {
        image: String,
    },
    /// A cluster that recoup created and must replace.
    Broken {
        why: String,
    },
}

#[async_trait]
impl Provider for KindProvider {
    fn drivers(&self) -> Drivers {
        self.drivers.clone()
    }

    fn kind(&self) -> ProviderKind {
        ProviderKind::Kind
    }

    async fn usable(&self, wanted: &ClusterRequest) -> Result<(), ClusterError> {
        if !wanted.adopt {
            name::check(&wanted.name, &wanted.profile)?;
        }
        // Where podman is used, Docker is usually missing, too.
        check_engine()?;
        let docker = Docker::connect().await?;
        let kind = Kind::default().version().await?;
        network::check(&docker).await?;
        agent::program()?;
        if wanted.adopt {
            // Do not check the nodes yet. One may be down because of another run that holds the lock, or
            // because of a killed run whose faults will be undone before the cluster is used.
            let exists = !docker.containers(&wanted.name).await?.is_empty();
            return if exists { Ok(()) } else { Err(ClusterError::NoSuchCluster(wanted.name.clone())) };
        }
        if let Existing::Usable { .. } = find_existing(&docker, wanted).await? {
            return Ok(());
        }
        node_image::choose(&docker, &kind, wanted).await.map(drop)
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
        wanted: &ClusterRequest,
        progress: Progress<'_>,
    ) -> Result<(Arc<dyn Cluster>, bool), ClusterError> {
        let docker = Docker::connect().await?;
        let version = Kind::default().version().await?;
        network::check(&docker).await?;
        let (image, created) = match find_existing(&docker, wanted).await? {
            Existing::Usable { image } => {
                progress(format!("using kind cluster {}", wanted.name));
                match ready::wait(&docker, wanted, ready::EXISTING).await {
                    Ok(()) => {
                        if wanted.adopt {
                            ownership::keep(&docker, &wanted.name).await?;
                        }
                        (image, false)
                    }
                    // Replace an unhealthy cluster, or the experiment would measure the effects of an earlier
                    // fault.
                    Err(why) if !wanted.adopt => {
                        (replace(&docker, wanted, &version, &why.to_string(), progress).await?, true)
                    }
                    Err(why) => return Err(why),
                }
            }
            Existing::Broken { why } => (replace(&docker, wanted, &version, &why, progress).await?, true),
            // An adopted cluster must exist.
            Existing::Nothing if wanted.adopt => {
                return Err(ClusterError::NoSuchCluster(wanted.name.clone()));
            }
            Existing::Nothing => (create(&docker, wanted, &version, progress).await?, true),
        };
        config::patch_warnings(&docker, wanted).await.into_iter().for_each(progress);
        // An adopted cluster has no profile, and is used with whatever nodes it has.
        let profile = if wanted.adopt { "" } else { &*wanted.profile.name };
        let class = wanted.ingress_class.as_deref();
        let mut cluster = connect::connect(docker, &wanted.name, profile, &image, &version, class).await?;
        cluster.drivers = self.drivers();
        cluster.objects = ObjectApi::new(&cluster.api.lb)
            .with_kubeconfig(Administrator(wanted.name.clone()))
            .patching_as(wanted.field_manager)
            .into();
        check_alarms(&cluster.members).await?;
        cluster.left_out.describe().into_iter().for_each(progress);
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
        Kind::default().delete(name).await
    }

    async fn discard(
        &self,
        name: &str,
        token: &str,
        even_complete: bool,
        progress: Progress<'_>,
    ) -> Result<Discarded, ClusterError> {
        let docker = Docker::connect().await?;
        let limit = cleanup_partial::LIMIT;
        let kind = Kind::within;
        cleanup_partial::discard(&docker, name, token, even_complete, progress, limit, kind).await
    }

    async fn unfinished(&self) -> Result<Vec<(String, String)>, ClusterError> {
        let docker = Docker::connect().await?;
        let mut unfinished = Vec::new();
        for (name, containers) in docker.clusters().await? {
            if let Some(token) = token(&containers)
                && !cleanup_partial::is_being_created(&containers, token)
                && !ownership::is_complete(&docker, &containers).await?
            {
                unfinished.push((name, token.to_owned()));
            }
        }
        Ok(unfinished)
    }

    async fn has_traces(&self, cluster: &str) -> Result<bool, ClusterError> {
        let docker = Docker::connect().await?;
        let containers = docker.containers(cluster).await?;
        Ok(token(&containers).is_some()
            || ClusterOwner::read(&docker, &containers).await?.is_some()
            || has_objects(&docker, &containers).await?
            || !ownership::noted_undos(&docker, cluster).await?.is_empty())
    }

    async fn lock(&self, cluster: &str, holder: &Holder) -> Result<Arc<dyn ClusterLock>, ClusterError> {
        let docker = Docker::connect().await?;
        cleanup_partial::give_precedence_to_creator(&docker, cluster).await?;
        lock::take(docker, cluster, holder).await
    }

    async fn noted_undos(&self, cluster: &str) -> Result<Vec<NotedUndo>, ClusterError> {
        ownership::noted_undos(&Docker::connect().await?, cluster).await
    }

    async fn remove_leftover_objects(&self, cluster: &str) -> Result<Option<Vec<String>>, ClusterError> {
        let docker = Docker::connect().await?;
        if !has_objects(&docker, &docker.containers(cluster).await?).await? {
            return Ok(None);
        }
        let connected = connect::connect(docker, cluster, "", "", "", None).await?;
        // The killed run loaded the image, so it must be removed although this process did not load it.
        *connected.loaded.lock().await = true;
        Ok(Some(connected.delete_own_objects().await))
    }

    async fn client_config(&self, cluster: &str) -> Result<kube::Config, ClusterError> {
        super::connect::client_config(&Docker::connect().await?, cluster).await
    }

    async fn kubeconfig(&self, cluster: &str) -> Result<Option<String>, ClusterError> {
        Kind::default().kubeconfig(cluster, false).await.map(Some)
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

/// Whether any node has the marker file that says that recoup created API objects in the cluster.
async fn has_objects(docker: &Docker, containers: &[Container]) -> Result<bool, ClusterError> {
    for node in nodes(containers) {
        if !docker.copy_files(&node.name, OBJECTS).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn find_existing(docker: &Docker, wanted: &ClusterRequest) -> Result<Existing, ClusterError> {
    let containers = docker.containers(&wanted.name).await?;
    let Some(node) = nodes(&containers).next() else { return Ok(Existing::Nothing) };
    let owner = ClusterOwner::read(docker, &containers).await?;
    let (down, waking) = describe_down(&containers);
    let addresses = match &owner {
        Some(owner) => owner.addresses.clone(),
        None => ownership::certified_addresses(docker, &containers).await?,
    };
    let doubt = ownership::doubt(docker, &containers).await?;
    let unusable = down.or_else(|| ownership::describe_moved_nodes(&addresses, &containers)).or(doubt);
    let differs = |what: String| ClusterError::Unfit {
        name: wanted.name.clone(),
        what,
        remedy: if wanted.adopt {
            "remove --kubernetes and --image, because an adopted cluster is used as it is".to_owned()
        } else {
            format!(
                "choose another name (`{}`), or delete it first: `{}`",
                Remedy::Run(RunOn::Named("NAME".to_owned())),
                Remedy::cluster_down(&wanted.name)
            )
        },
    };
    if wanted.adopt {
        // An adopted cluster may have any origin and nodes. It is never deleted, so the remedy does not suggest that.
        if let Some(what) = unusable {
            let remedy = waking.unwrap_or_else(|| "adopt another cluster".to_owned());
            return Err(ClusterError::Unfit { name: wanted.name.clone(), what, remedy });
        }
    } else if let Some(owner) = owner.as_ref().filter(|owner| owner.complete) {
        if let Some(origin) = owner.other_origin(&wanted.profile) {
            return Err(differs(format!("was created from {origin}")));
        }
        if let Some(why) = unusable {
            return Ok(Existing::Broken { why });
        }
    } else {
        // If recoup began to create the cluster, replace it, unless another process is still creating it.
        let token = token(&containers).or(owner.as_ref().map(|_| ""));
        let token = token.ok_or_else(|| ClusterError::Foreign { name: wanted.name.clone() })?;
        if cleanup_partial::is_being_created(&containers, token) {
            let by = "another recoup process, which is creating it".to_owned();
            return Err(ClusterError::InUse { cluster: wanted.name.clone(), by, briefly: false });
        }
        return Ok(Existing::Broken { why: "its creation was interrupted".to_owned() });
    }
    // Only an image that the user specified must match. The newest local image may have changed since.
    let named = node_image::find_named(docker, wanted).await?.map(|choice| choice.image);
    let tag =
        |image: &str| image.split('@').next().unwrap_or_default().trim_start_matches("docker.io/").to_owned();
    for (node, configured) in nodes(&containers).zip(node_image::configured(wanted)) {
        let image = named.as_deref().or(configured.filter(|_| !wanted.adopt));
        if let Some(image) = image.filter(|image| tag(image) != tag(&node.image)) {
            return Err(differs(format!("runs {}, not {image}", node.image)));
        }
        // The other nodes of an adopted cluster may be of any version.
        if wanted.adopt {
            break;
        }
    }
    Ok(Existing::Usable { image: node.image.clone() })
}

/// Describes the containers that are not running, and the commands that start them again.
fn describe_down(containers: &[Container]) -> (Option<String>, Option<String>) {
    let down = containers.iter().filter(|container| !container.running || container.paused);
    let mut names = Vec::new();
    let mut commands = Vec::new();
    for Container { name, paused, .. } in down {
        let (state, verb) = if *paused { ("paused", "unpause") } else { ("stopped", "start") };
        names.push(format!("{name} is {state}"));
        commands.push(format!("`docker {verb} {name}`"));
    }
    let join = |parts: Vec<String>, with: &str| (!parts.is_empty()).then(|| parts.join(with));
    (join(names, ", "), join(commands, " and "))
}

async fn replace(
    docker: &Docker,
    wanted: &ClusterRequest,
    kind: &str,
    why: &str,
    progress: Progress<'_>,
) -> Result<String, ClusterError> {
    // Check the image first, so that the cluster is not deleted if no replacement can be created.
    node_image::choose(docker, kind, wanted).await?;
    let name = &wanted.name;
    progress(format!("replacing kind cluster {name} ({why})"));
    progress(format!("saving the node logs of kind cluster {name} before deleting it"));
    let logs = match scratch("logs") {
        Ok(folder) => Kind::default().export_logs(name, &folder.keep().join("logs")).await,
        Err(error) => format!("could not save the node logs: {error}"),
    };
    progress(format!("kind cluster {name}: {logs}"));
    wanted.creation.begins(name).await?;
    Kind::default().delete(name).await?;
    create(docker, wanted, kind, progress).await
}

/// Creates the cluster with this version of kind, and returns its image.
async fn create(
    docker: &Docker,
    wanted: &ClusterRequest,
    kind: &str,
    progress: Progress<'_>,
) -> Result<String, ClusterError> {
    name::check(&wanted.name, &wanted.profile)?;
    let choice = node_image::choose(docker, kind, wanted).await?;
    progress(format!(
        "creating kind cluster {}: profile {}, {}, {} ({})",
        wanted.name,
        wanted.profile.name,
        figure::count(wanted.profile.nodes.len(), "node"),
        choice.image,
        choice.because
    ));
    if let Some(obstacle) = audit::obstacle(&wanted.profile) {
        let file = &wanted.profile.name;
        progress(format!(
            "{file} {obstacle}, so recoup cannot enable its audit log, and cannot check that only Lease \
             holders write"
        ));
    }
    describe_outdated(docker, wanted).await.unwrap_or_default().into_iter().for_each(progress);
    resource_warnings(docker, &wanted.profile).await.into_iter().for_each(progress);
    // The folder's name identifies this cluster's kind process, in case this process dies.
    let folder = scratch(&wanted.creation.token)?;
    wanted.creation.begins(&wanted.name).await?;
    let images = choice.of_nodes(wanted);
    match try_create(docker, wanted, &images, &folder, progress).await {
        Ok(()) => Ok(images.into_iter().next().unwrap_or(choice.image)),
        Err(error) => Err(clean_up_failed(docker, wanted, error, folder, progress).await),
    }
}

/// Describes the clusters that were created from another version of the same kind configuration. They use
/// memory, and may occupy its host ports.
async fn describe_outdated(docker: &Docker, wanted: &ClusterRequest) -> Result<Vec<String>, ClusterError> {
    let mut found = Vec::new();
    if wanted.profile.kind_config.is_none() {
        return Ok(found);
    }
    for (name, containers) in docker.clusters().await? {
        let owner = ClusterOwner::read(docker, &containers).await?;
        let owner = owner.filter(|owner| owner.profile == wanted.profile.name);
        if let Some(origin) = owner.and_then(|owner| owner.other_origin(&wanted.profile)) {
            let down = Remedy::cluster_down(&name);
            found.push(format!("cluster {name} was created from {origin}; to delete it: {down}"));
        }
    }
    Ok(found)
}

async fn try_create(
    docker: &Docker,
    wanted: &ClusterRequest,
    images: &[String],
    folder: &TempDir,
    progress: Progress<'_>,
) -> Result<(), ClusterError> {
    let path = folder.path().join("kind.yaml");
    std::fs::write(&path, config::render(&wanted.name, &wanted.profile, images, &wanted.creation.token))
        .map_err(|source| ClusterError::File { path: path.display().to_string(), source })?;
    let (prepared, are_prepared) = oneshot::channel();
    let kind = Kind::default();
    let has_started = CancellationToken::new();
    let follow = |step: String| {
        if step.ends_with("Starting control-plane") {
            has_started.cancel();
        }
        progress(step);
    };
    let creating = kind.create(&wanted.name, folder.path(), &follow, prepared);
    // Watch only the first control plane node. On the others, API servers crash until their etcd members
    // join.
    let first = format!("{}-control-plane", wanted.name);
    let crashing = has_started.run_until_cancelled(crash_loop::watch(docker, &wanted.name, &first));
    // Mark the cluster as recoup's as early as possible, in case its creation is interrupted.
    let marking = async {
        if are_prepared.await.is_ok() {
            let containers = docker.containers(&wanted.name).await?;
            ClusterOwner::of(&wanted.profile, false, &containers).write(docker, &containers).await?;
            if audit::obstacle(&wanted.profile).is_none() {
                audit::install_policy(docker, &containers).await?;
            }
        }
        Ok::<(), ClusterError>(())
    };
    let (created, marked) = tokio::select! {
        ended = futures::future::join(creating, marking) => ended,
        Some(cause) = crashing => return Err(cause),
    };
    created?;
    marked?;
    progress(format!("waiting for the nodes of {}", wanted.name));
    // Without a pod network, no canary pod can start.
    let begun = match wanted.profile.has_own_pod_network() {
        true => None,
        false => Some(first_workload::begin(docker, &wanted.name).await),
    };
    ready::wait(docker, wanted, ready::NEW).await?;
    let containers = docker.containers(&wanted.name).await?;
    ClusterOwner::of(&wanted.profile, true, &containers).write(docker, &containers).await?;
    let started = match begun {
        Some(Ok((lb, others))) => first_workload::apply(&lb, &others).await,
        Some(Err(error)) => Err(error),
        None => Ok(()),
    };
    if let Err(error) = started {
        tracing::debug!(%error, "failed to deploy the canary pods; the first experiment will retry");
    }
    Ok(())
}

/// Cleans up after a failed creation: saves the node logs and the kind configuration, deletes the partial
/// cluster, and adds the file locations to the error.
async fn clean_up_failed(
    docker: &Docker,
    wanted: &ClusterRequest,
    error: ClusterError,
    folder: TempDir,
    progress: Progress<'_>,
) -> ClusterError {
    // Keep the directory, so that the user can rerun the command in the message.
    let folder = folder.keep();
    let mut notes = format!("\nconfiguration: {}", folder.join("kind.yaml").display());
    // Nothing to delete if there is no container (with an unknown image, for instance), or if another process created a
    // cluster of that name first.
    let containers = docker.containers(&wanted.name).await.unwrap_or_default();
    if token(&containers) == Some(wanted.creation.token.as_str()) {
        progress(format!(
            "kind cluster {} could not be created: saving its logs, then deleting it",
            wanted.name
        ));
        let logs = Kind::default().export_logs(&wanted.name, &folder.join("logs")).await;
        notes.push_str(&format!("\n{logs}"));
        if let Err(error) = Kind::default().delete(&wanted.name).await {
            notes.push_str(&format!("\ncould not delete the partially created cluster: {error}"));
        }
    }
    error.with_notes(&notes)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};
    use serde_json::json;
    use wiremock::{
        Mock, ResponseTemplate,
        matchers::{path_regex, query_param},
    };

    use super::*;
    use crate::kind::example::engine;

    /// Otherwise recoup would wait for such a cluster until the time limit, and report only "not Ready".
    #[tokio::test]
    async fn an_adopted_cluster_with_swapped_node_addresses_is_refused_and_the_error_names_both() {
        let (mock, docker) = engine().await;
        let labels = json!({ "io.x-k8s.kind.cluster": "c", "io.x-k8s.kind.role": "control-plane" });
        let networks = json!({ "Networks": { "kind": { "IPAddress": "172.18.0.3" } } });
        let listed = json!([
            { "Names": ["/c-control-plane"], "State": "running", "Labels": labels, "NetworkSettings": networks }
        ]);
        let containers = Mock::given(path_regex("/containers/json$"));
        containers
            .respond_with(ResponseTemplate::new(200).set_body_json(listed))
            .with_priority(1)
            .mount(&mock)
            .await;
        let names = ["c-control-plane", "127.0.0.1", "172.18.0.2"].map(str::to_owned);
        let certificate = CertificateParams::new(names).unwrap().self_signed(&KeyPair::generate().unwrap());
        let certificate = certificate.unwrap().pem();
        let mut archive = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_gnu();
        header.set_size(certificate.len() as u64);
        archive.append_data(&mut header, "peer.crt", certificate.as_bytes()).unwrap();
        let archive = ResponseTemplate::new(200).set_body_bytes(archive.into_inner().unwrap());
        let peer = Mock::given(query_param("path", "/etc/kubernetes/pki/etcd/peer.crt"));
        peer.respond_with(archive).with_priority(1).mount(&mock).await;
        let no_file = ResponseTemplate::new(404).set_body_json(json!({ "message": "no such file" }));
        let files = Mock::given(path_regex("/archive$"));
        files.respond_with(no_file).with_priority(2).mount(&mock).await;

        let wanted = ClusterRequest { adopt: true, ..ClusterRequest::new("ha", Some("c".into())).unwrap() };
        let refused = find_existing(&docker, &wanted).await.map(drop).unwrap_err().to_string();
        let expected = "the address of c-control-plane is 172.18.0.3 and was 172.18.0.2 when it was created";
        assert!(refused.contains(expected), "{refused}");
    }
}
