//! Starts a stopped node at its previous IP address, which is in etcd's member list and in certificates.
//!
//! Docker assigns the lowest free address, and kind's network does not allow fixed addresses. Nodes therefore
//! start in the order of their addresses, while placeholder containers occupy any lower address that is free.

use std::{
    collections::BTreeSet,
    fs::{File, TryLockError},
    net::Ipv4Addr,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bollard::{
    models::{ContainerCreateBody, HostConfig},
    query_parameters::{CreateContainerOptions, InspectContainerOptions, RemoveContainerOptionsBuilder},
};
use recoup_model::action::NodeAction;
use tokio::time::sleep;

use super::docker::{Docker, failed};
use crate::{ClusterError, Poll};

/// kind's entrypoint saves the node's address in this file at every boot.
const ADDRESS_FILE: &str = "/kind/old-ipv4";
/// The maximum number of placeholders for one node.
const MAX_PLACEHOLDERS: usize = 32;
/// How long a node waits for other nodes that start at the same time.
const GATHER: Duration = Duration::from_millis(300);
/// How long a node waits for its turn.
const TURN_LIMIT: Duration = Duration::from_secs(20);

/// The addresses of the nodes that this process is about to start.
static WAITING: Mutex<BTreeSet<Ipv4Addr>> = Mutex::new(BTreeSet::new());
/// Held while a node starts.
static STARTING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

fn waiting() -> MutexGuard<'static, BTreeSet<Ipv4Addr>> {
    WAITING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// An entry of [`WAITING`].
struct Queued(Ipv4Addr);

impl Drop for Queued {
    fn drop(&mut self) {
        waiting().remove(&self.0);
    }
}

/// Waits until no other recoup process starts a node, because its placeholders may occupy this node's address.
/// Returns `None` if the lock is not available, which must not keep a node powered off.
async fn lock_host() -> Option<File> {
    let path = std::env::temp_dir().join("recoup-node-start.lock");
    let file = File::create_new(&path).or_else(|_| File::open(&path)).ok()?;
    let poll = Poll::new(Duration::from_millis(50), TURN_LIMIT);
    loop {
        match file.try_lock() {
            Ok(()) => return Some(file),
            Err(TryLockError::WouldBlock) if poll.again().await => {}
            Err(_) => return None,
        }
    }
}

/// Starts a node, and returns false if it was running. The node starts even if its address is taken. The
/// comparison of its snapshots then reports the new address.
pub async fn start(docker: &Docker, node: &str) -> Result<bool, ClusterError> {
    if docker.state(node).await?.running {
        return Ok(false);
    }
    let saved = docker.copy_files(node, ADDRESS_FILE).await.unwrap_or_default().pop();
    let Some(address) = saved.and_then(|(_, text)| String::from_utf8(text).ok()?.trim().parse().ok()) else {
        return docker.change_state(node, &NodeAction::StartNode).await;
    };
    waiting().insert(address);
    let _queued = Queued(address);
    sleep(GATHER).await;
    let poll = Poll::new(Duration::from_millis(50), TURN_LIMIT);
    while waiting().first().is_some_and(|first| *first < address) && poll.again().await {}
    let _starting = STARTING.lock().await;
    let _host = lock_host().await;

    let mut placeholders = Vec::new();
    if let Err(error) = occupy_lower_addresses(docker, node, address, &mut placeholders).await {
        tracing::warn!(%error, node, "the node may start with another address");
    }
    let started = docker.change_state(node, &NodeAction::StartNode).await;
    for id in placeholders {
        let options = RemoveContainerOptionsBuilder::default().force(true).v(true).build();
        docker.engine.remove_container(&id, Some(options)).await.ok();
    }
    started
}

/// Starts containers until `address` is the lowest free one. They remove themselves if recoup is killed.
async fn occupy_lower_addresses(
    docker: &Docker,
    node: &str,
    address: Ipv4Addr,
    placeholders: &mut Vec<String>,
) -> Result<(), ClusterError> {
    const DOING: &str = "reserve a node's address";
    let engine = &docker.engine;
    let container =
        engine.inspect_container(node, None::<InspectContainerOptions>).await.map_err(failed(DOING))?;
    let network = container.host_config.and_then(|config| config.network_mode).unwrap_or_default();
    let found = engine.inspect_network(&network, None).await.map_err(failed(DOING))?;
    let parse = |cidr: Option<String>| cidr?.split('/').next()?.parse::<Ipv4Addr>().ok();
    let mut used: BTreeSet<Ipv4Addr> = found
        .containers
        .into_iter()
        .flatten()
        .filter_map(|(_, endpoint)| parse(endpoint.ipv4_address))
        .collect();
    let pools = found.ipam.and_then(|ipam| ipam.config).unwrap_or_default();
    let Some((subnet, pool)) = pools.into_iter().find_map(|pool| Some((parse(pool.subnet.clone())?, pool)))
    else {
        return Ok(());
    };
    used.extend([subnet, parse(pool.gateway).unwrap_or(Ipv4Addr::from_bits(subnet.to_bits() + 1))]);
    let free =
        (parse(pool.ip_range).unwrap_or(subnet)..address).filter(|lower| !used.contains(lower)).count();
    if free > MAX_PLACEHOLDERS || used.contains(&address) {
        return Ok(());
    }
    for _ in 0..free {
        let placeholder = ContainerCreateBody {
            image: container.image.clone(),
            entrypoint: Some(vec!["sleep".to_owned(), "30".to_owned()]),
            host_config: Some(HostConfig {
                network_mode: Some(network.clone()),
                auto_remove: Some(true),
                ..HostConfig::default()
            }),
            ..ContainerCreateBody::default()
        };
        let id = engine
            .create_container(None::<CreateContainerOptions>, placeholder)
            .await
            .map_err(failed(DOING))?
            .id;
        placeholders.push(id.clone());
        engine.start_container(&id, None).await.map_err(failed(DOING))?;
    }
    Ok(())
}
