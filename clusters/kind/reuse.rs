//! Decides whether a kind cluster with the requested name can be reused or must be replaced.

use recoup_model::remedy::{Remedy, RunOn};

use super::{
    cleanup_partial,
    containers::{Container, nodes, token},
    docker::Docker,
    node_image,
    ownership::{self, ClusterOwner},
};
use crate::{ClusterError, ClusterRequest};

/// The state of the cluster with the requested name.
pub enum Existing {
    Nothing,
    Usable {
        image: String,
    },
    /// A cluster that recoup created and must replace.
    Broken {
        why: String,
    },
}

/// Inspects the cluster with the requested name.
///
/// # Errors
/// Fails if the cluster exists, but may be neither used nor replaced. For example, it has another profile.
pub async fn find_existing(docker: &Docker, requested: &ClusterRequest) -> Result<Existing, ClusterError> {
    let containers = docker.containers(&requested.name).await?;
    let Some(node) = nodes(&containers).next() else { return Ok(Existing::Nothing) };
    let owner = ClusterOwner::read(docker, &containers).await?;
    let (down, waking) = describe_down(&containers);
    let addresses = match &owner {
        Some(owner) => owner.addresses.clone(),
        None => ownership::certified_addresses(docker, &containers).await?,
    };
    let dirty_reason = ownership::dirty_reason(docker, &containers).await?;
    let unusable = down.or_else(|| ownership::describe_moved_nodes(&addresses, &containers)).or(dirty_reason);
    let differs = |what: String| ClusterError::Unusable {
        name: requested.name.clone(),
        what,
        remedy: if requested.adopt {
            "remove --kubernetes and --image, because an adopted cluster is used as it is".to_owned()
        } else {
            format!(
                "choose another name (`{}`), or delete it first: `{}`",
                Remedy::Run(RunOn::Named("NAME".to_owned())),
                Remedy::cluster_down(&requested.name)
            )
        },
    };
    if requested.adopt {
        // An adopted cluster may have any origin and nodes. It is never deleted, so the remedy does not suggest that.
        if let Some(what) = unusable {
            let remedy = waking.unwrap_or_else(|| "adopt another cluster".to_owned());
            return Err(ClusterError::Unusable { name: requested.name.clone(), what, remedy });
        }
    } else if let Some(owner) = owner.as_ref().filter(|owner| owner.complete) {
        if let Some(origin) = owner.other_origin(&requested.profile) {
            return Err(differs(format!("was created from {origin}")));
        }
        if let Some(why) = unusable {
            return Ok(Existing::Broken { why });
        }
    } else {
        // If recoup began to create the cluster, replace it, unless another process is still creating it.
        let token = token(&containers).or(owner.as_ref().map(|_| ""));
        let token = token.ok_or_else(|| ClusterError::Foreign { name: requested.name.clone() })?;
        if cleanup_partial::is_being_created(&containers, token) {
            let by = "another recoup process, which is creating it".to_owned();
            return Err(ClusterError::InUse { cluster: requested.name.clone(), by, briefly: false });
        }
        return Ok(Existing::Broken { why: "its creation was interrupted".to_owned() });
    }
    // Only an image that the user specified must match. The newest local image may have changed since.
    let named = node_image::find_named(docker, requested).await?.map(|choice| choice.image);
    let tag =
        |image: &str| image.split('@').next().unwrap_or_default().trim_start_matches("docker.io/").to_owned();
    for (node, configured) in nodes(&containers).zip(node_image::configured(requested)) {
        let image = named.as_deref().or(configured.filter(|_| !requested.adopt));
        if let Some(image) = image.filter(|image| tag(image) != tag(&node.image)) {
            return Err(differs(format!("runs {}, not {image}", node.image)));
        }
        // The other nodes of an adopted cluster may be of any version.
        if requested.adopt {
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
    async fn an_adopted_cluster_with_swapped_node_addresses_is_rejected_and_the_error_names_both() {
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

        let requested =
            ClusterRequest { adopt: true, ..ClusterRequest::new("ha", Some("c".into())).unwrap() };
        let rejected = find_existing(&docker, &requested).await.map(drop).unwrap_err().to_string();
        let expected = "the address of c-control-plane is 172.18.0.3 and was 172.18.0.2 when it was created";
        assert!(rejected.contains(expected), "{rejected}");
    }
}
