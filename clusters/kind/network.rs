//! Checks whether this process can reach the nodes' IP addresses. With rootless Docker, or Docker in a
//! virtual machine (Docker Desktop, Rancher Desktop, Colima), only containers can, so recoup must run in a
//! container.

use std::{
    collections::BTreeSet,
    fs,
    io::ErrorKind,
    net::{IpAddr, TcpListener},
    time::Duration,
};

use bollard::{errors::Error, models::NetworkConnectRequest, query_parameters::InspectContainerOptions};
use recoup_model::remedy::{Remedy, RunOn};
use tokio::{net::TcpStream, time::timeout};

use super::{
    containers::network_name,
    docker::{Docker, failed},
};
use crate::ClusterError;

/// Time limit for a connection to the Docker host, which normally succeeds or fails immediately.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);

struct OwnContainer {
    id: String,
    networks: BTreeSet<String>,
}

/// Finds the container in which this process runs. Returns `None` outside a container, and for a container
/// that belongs to another engine or uses host networking.
async fn own_container(docker: &Docker) -> Result<Option<OwnContainer>, ClusterError> {
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let Some(id) = container_id(&mounts) else { return Ok(None) };
    let found = match docker.engine.inspect_container(id, None::<InspectContainerOptions>).await {
        Ok(found) => found,
        Err(Error::DockerResponseServerError { status_code: 404, .. }) => return Ok(None),
        Err(error) => return Err(failed("inspect recoup's own container")(error)),
    };
    let networks = found.network_settings.and_then(|settings| settings.networks).unwrap_or_default();
    let networks: BTreeSet<String> = networks.into_keys().collect();
    let id = id.to_owned();
    Ok((!networks.contains("host")).then_some(OwnContainer { id, networks }))
}

/// Connects recoup's own container to the nodes' network. Returns false if [`own_container`] finds no
/// container.
pub async fn join(docker: &Docker) -> Result<bool, ClusterError> {
    let Some(OwnContainer { id, networks }) = own_container(docker).await? else { return Ok(false) };
    let nodes = network_name();
    if !networks.contains(&nodes) {
        let request = NetworkConnectRequest { container: id, endpoint_config: None };
        let connected = docker.engine.connect_network(&nodes, request).await;
        connected.map_err(failed(format!("connect recoup's own container to the network {nodes}")))?;
    }
    Ok(true)
}

/// Checks whether this process can reach the addresses of containers, before any is created.
///
/// # Errors
/// Returns [`ClusterError::Missing`] if containers are unreachable.
pub async fn check(docker: &Docker) -> Result<(), ClusterError> {
    let reaches = async {
        match reaches_container(docker).await {
            Some(reaches) => reaches,
            None => reaches_gateway(docker).await,
        }
    };
    if own_container(docker).await?.is_some() || reaches.await {
        return Ok(());
    }
    Err(ClusterError::Missing {
        missing:
            "containers are not reachable from this host: Docker is rootless or runs in a virtual machine, \
             or a firewall or VPN drops the packets"
                .to_owned(),
        remedy: format!("run recoup in a container: `{}`", Remedy::Run(RunOn::InContainer)),
    })
}

/// Whether a container in the nodes' network is reachable. Returns `None` if the network has no container.
async fn reaches_container(docker: &Docker) -> Option<bool> {
    let network = docker.engine.inspect_network(&network_name(), None).await.ok()?;
    let mut addresses = network.containers?.into_values().filter_map(|one| one.ipv4_address);
    let address = addresses.find_map(|address| address.split('/').next()?.parse().ok())?;
    Some(responds(address).await)
}

/// Whether this address responds to a TCP connection attempt. "Connection refused" counts as a response.
async fn responds(address: IpAddr) -> bool {
    match timeout(CONNECT_LIMIT, TcpStream::connect((address, 1))).await {
        Ok(Err(error)) => error.kind() == ErrorKind::ConnectionRefused,
        response => response.is_ok(),
    }
}

/// Whether the gateway of Docker's default network is this host or is reachable. True if there is no such
/// network.
async fn reaches_gateway(docker: &Docker) -> bool {
    let network = docker.engine.inspect_network("bridge", None).await.ok();
    let settings = network.and_then(|network| network.ipam?.config).unwrap_or_default();
    let gateway = settings.into_iter().find_map(|one| one.gateway?.parse::<IpAddr>().ok());
    let Some(gateway) = gateway else { return true };
    // Only a local address can be bound. However, the address may belong to another engine on this host.
    if TcpListener::bind((gateway, 0)).is_ok() {
        let info = docker.info().await.unwrap_or_default();
        let is_rootless = info.security_options.iter().flatten().any(|option| option == "name=rootless");
        return !is_rootless && info.operating_system.as_deref() != Some("Docker Desktop");
    }
    responds(gateway).await
}

/// Extracts the container ID from /proc/self/mountinfo. Docker mounts `/etc/hosts` from a directory named
/// after the ID. The Docker host also has mounts from these directories, but not at `/etc/hosts`.
fn container_id(mounts: &str) -> Option<&str> {
    let source = mounts.lines().find_map(|line| {
        let mut fields = line.split(' ').skip(3);
        let source = fields.next()?;
        let target = fields.next()?;
        (target == "/etc/hosts").then_some(source)
    });
    let (_, rest) = source?.split_once("/containers/")?;
    let id = rest.split('/').next()?;
    (id.len() == 64 && id.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(id)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use wiremock::{Mock, ResponseTemplate, matchers::path_regex};

    use super::*;
    use crate::kind::example::engine;

    /// Runs the check against a mock engine with this system information, these containers and a local
    /// gateway.
    async fn check_reach(info: Value, containers: Value) -> Result<(), ClusterError> {
        let (mock, docker) = engine().await;
        let bridge = json!({ "IPAM": { "Config": [{ "Gateway": "127.0.0.1" }] } });
        for (path, status, body) in [
            ("/networks/bridge$", 200_u16, bridge),
            ("/networks/kind$", 200, json!({ "Containers": containers })),
            ("/info$", 200, info),
            // If this test runs in a container, that container belongs to another engine.
            ("/containers/.+/json$", 404, json!({ "message": "no such container" })),
        ] {
            let response = ResponseTemplate::new(status).set_body_json(body);
            Mock::given(path_regex(path)).respond_with(response).with_priority(1).mount(&mock).await;
        }
        check(&docker).await
    }

    #[tokio::test]
    async fn an_engine_with_unreachable_containers_is_reported_with_a_remedy() {
        let debian = || json!({ "OperatingSystem": "Debian GNU/Linux 12" });
        check_reach(debian(), json!({})).await.unwrap();
        // A TCP connection to a multicast address never gets a response.
        let hidden = json!({ "a": { "IPv4Address": "224.0.0.1/24" } });
        let said = check_reach(debian(), hidden).await.unwrap_err().to_string();
        assert!(said.contains("a firewall or VPN drops the packets"), "{said}");
        for info in
            [json!({ "OperatingSystem": "Docker Desktop" }), json!({ "SecurityOptions": ["name=rootless"] })]
        {
            let said = check_reach(info, json!({})).await.unwrap_err().to_string();
            assert!(said.starts_with("containers are not reachable from this host"), "{said}");
            assert!(said.contains("run recoup in a container"), "{said}");
        }
    }

    #[test]
    fn a_container_is_identified_by_its_mounts() {
        let id = "4f".repeat(32);
        let mount = |target| {
            format!("640 632 254:1 /var/lib/docker/containers/{id}/{target} rw - ext4 /dev/root rw\n")
        };
        assert_eq!(container_id(&mount("hosts /etc/hosts")), Some(&*id));
        // The mounts as the Docker host sees them.
        let shared = format!("mounts/shm /var/lib/docker/containers/{id}/mounts/shm");
        assert_eq!(container_id(&mount(&shared)), None);
        assert_eq!(container_id("22 28 0:21 / /proc rw,relatime - proc proc rw\n"), None);
    }
}
