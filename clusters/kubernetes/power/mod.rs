//! Powers nodes off and on through a driver.
//!
//! A node that is off cannot keep the note about its own undo, so that note is a ConfigMap. It does not name the
//! driver: only the command line selects what runs.

mod boot;
mod signs_of_life;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use recoup_model::{
    action::{ActionReport, NodeAction},
    actions::{DriverAction, DriverCommand},
    cluster::{
        json::text,
        observation::{Conn, Failure},
        topology::{Node, NodeRole},
    },
    power_driver::{BOOT_TIMEOUT, is_host_name},
    time::Span,
};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    client::{
        api::{REQUEST_TIMEOUT, Server},
        http::Call,
    },
    workload::{
        names::{Manifest, core},
        skipped_nodes::SkippedNodes,
    },
};
use crate::{
    ClusterError, Note, NotedUndo, Poll, Progress,
    driver::{Drivers, FenceDriver, POWER_OFF, SHUT_DOWN},
    error::while_doing,
};

const LABEL: &str = "recoup.dev/powered-off";

/// The power switches of a cluster's nodes.
pub struct DriverPower {
    drivers: Drivers,
    driver: String,
    lb: Server,
    /// The IDs of the notes that this process has written.
    noted: Mutex<BTreeSet<String>>,
    /// Set if the driver is a file of `kind: PowerDriver`.
    fence: Option<Arc<FenceDriver>>,
    /// The nodes that should be off, each with the time at which the driver confirmed that.
    off_since: Mutex<BTreeMap<String, Instant>>,
    /// What recoup saw of each node while it was off.
    while_off: Mutex<BTreeMap<String, boot::Signs>>,
}

fn name_of_note(id: &str) -> String {
    format!("powered-off-{}", id.to_lowercase())
}

impl DriverPower {
    /// Returns `None` if no allowed driver has the operation.
    pub async fn find(drivers: &Drivers, lb: &Server) -> Result<Option<DriverPower>, ClusterError> {
        let Some(driver) = drivers.supporting(POWER_OFF).await? else { return Ok(None) };
        Ok(Some(DriverPower {
            drivers: drivers.clone(),
            fence: drivers.fence(&driver).await?,
            driver,
            lb: lb.clone(),
            noted: Mutex::default(),
            off_since: Mutex::default(),
            while_off: Mutex::default(),
        }))
    }

    /// Checks that each node has its own host, and that the host is on. Only a driver file can be checked.
    pub async fn check_mapping(
        &self,
        nodes: &[Node],
        skipped: &SkippedNodes,
        progress: Progress<'_>,
    ) -> Result<(), ClusterError> {
        let Some(fence) = &self.fence else { return Ok(()) };
        let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
        fence.check_mapping(&names, |name| skipped.has(name), progress).await?;
        progress(
            "checked the driver file: each node has its own host, and the agent reports it as on".to_owned(),
        );
        Ok(())
    }

    /// See [`crate::Cluster::boot_timeout`].
    pub fn boot_timeout(&self) -> Duration {
        self.fence.as_ref().map_or(BOOT_TIMEOUT, |fence| fence.boot_timeout()).0
    }

    /// A warning if the driver may not cut the power.
    pub fn warning(&self) -> Option<String> {
        self.fence.as_ref()?.warning()
    }

    /// Whether the driver can also shut a node down cleanly.
    pub async fn can_shut_down(&self) -> Result<bool, ClusterError> {
        Ok(self.drivers.operations(&self.driver).await?.contains(SHUT_DOWN))
    }

    /// The control plane hosts that have no Node object.
    pub fn controllers(&self) -> Vec<Node> {
        let controllers = self.fence.iter().flat_map(|fence| fence.controllers());
        controllers
            .map(|(name, api)| Node {
                name: name.clone(),
                role: NodeRole::ControlPlane,
                zone: None,
                address: api.ip(),
            })
            .collect()
    }

    /// The address of a controller's API server. `None` for a node.
    pub fn api_server_of(&self, host: &str) -> Option<SocketAddr> {
        self.fence.as_ref()?.controllers().find(|(name, _)| *name == host).map(|(_, address)| address)
    }

    fn off_since(&self) -> MutexGuard<'_, BTreeMap<String, Instant>> {
        self.off_since.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn noted(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.noted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Performs an action. Returns `None` if the action is not about power.
    pub async fn act(&self, node: &str, action: &NodeAction) -> Option<Result<ActionReport, ClusterError>> {
        let command = match action {
            NodeAction::StopNode | NodeAction::ShutDownNode => DriverCommand::Inject,
            NodeAction::InspectNode => DriverCommand::Evidence,
            NodeAction::StartNode => DriverCommand::Undo,
            NodeAction::DeadlineSet { id, undo, step, .. } if **undo == NodeAction::StartNode => {
                return Some(self.write_note(node, id, *step).await.map(|()| ActionReport::default()));
            }
            NodeAction::DeadlineClear { id } if self.noted().remove(id) => {
                // The API may be down because of the fault, which is not an error of recoup. A note that stays
                // only causes another undo.
                let (lb, id) = (self.lb.clone(), id.clone());
                let poll = Poll::new(Duration::from_secs(2), Duration::from_secs(300));
                tokio::spawn(async move { poll.retry(|| clear_note(&lb, &id), |_| false).await });
                return Some(Ok(ActionReport::default()));
            }
            _ => return None,
        };
        if command == DriverCommand::Undo {
            self.off_since().remove(node);
        }
        let operation: &str = if *action == NodeAction::ShutDownNode { SHUT_DOWN } else { POWER_OFF };
        let report = switch(&self.drivers, &self.driver, operation, node, command).await;
        if command == DriverCommand::Inject && report.is_ok() {
            self.off_since().insert(node.to_owned(), Instant::now());
            self.while_off().remove(node);
        }
        Some(report)
    }

    async fn write_note(&self, node: &str, id: &str, step: u32) -> Result<(), ClusterError> {
        self.noted().insert(id.to_owned());
        let name = name_of_note(id);
        let note = json!(Note::new(step, &NodeAction::StartNode)).to_string();
        let object = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": { "name": name, "labels": { (LABEL): "true" } },
            "data": { "node": node, "id": id, "note": note },
        });
        let manifest = Manifest { path: format!("{}/{name}", core("configmaps")), object };
        manifest.apply(&self.lb, Instant::now() + REQUEST_TIMEOUT * 2).await
    }
}

async fn switch(
    drivers: &Drivers,
    driver: &str,
    name: &str,
    node: &str,
    command: DriverCommand,
) -> Result<ActionReport, ClusterError> {
    // A name from an undo log or a note must not look like a flag to the driver.
    if !is_host_name(node) {
        return Err(ClusterError::NoSuchNode(node.to_owned()));
    }
    let within = Span(NodeAction::StopNode.time_limit().unwrap_or_default());
    let operation = DriverAction { driver: driver.to_owned(), name: name.to_owned(), command, within };
    let report = drivers.operate_on(&operation, Some(node)).await?;
    let stopped = command == DriverCommand::Evidence && report.changed;
    Ok(ActionReport { stopped, how: Some("the driver".to_owned()), ..report })
}

/// Powers a node on for a run that was killed. This does not need the API.
pub async fn power_on(drivers: &Drivers, node: &str) -> Result<ActionReport, ClusterError> {
    let driver = drivers.supporting(POWER_OFF).await?.ok_or_else(|| ClusterError::Missing {
        missing: format!("{node} may still be powered off"),
        remedy: format!("add --driver with a driver that has the operation {POWER_OFF}"),
    })?;
    switch(drivers, &driver, POWER_OFF, node, DriverCommand::Undo).await
}

/// Deletes a note. Succeeds if it does not exist.
pub async fn clear_note(lb: &Server, id: &str) -> Result<(), Failure> {
    let call = Call::delete(format!("{}/{}", core("configmaps"), name_of_note(id)));
    match lb.call(Conn::New, call, REQUEST_TIMEOUT).await {
        Err(failure) if failure.status != Some(404) => Err(failure),
        _ => Ok(()),
    }
}

/// Reads the notes about nodes that may still be off.
pub async fn noted_undos(lb: &Server) -> Result<Vec<NotedUndo>, ClusterError> {
    let notes = match lb
        .list::<Value>(format!("{}?labelSelector={LABEL}", core("configmaps")), REQUEST_TIMEOUT)
        .await
    {
        Err(failure) if matches!(failure.status, Some(403 | 404)) => Vec::new(),
        listed => listed.map_err(while_doing("look for nodes that a killed run powered off"))?,
    };
    let read = |object: &Value| {
        let [node, id, note] = ["node", "id", "note"].map(|key| text(&object["data"][key]).to_owned());
        // Whoever can write a ConfigMap must not be able to make recoup run other actions.
        let note = serde_json::from_str(&note).ok().filter(|note: &Note| note.undo == NodeAction::StartNode);
        NotedUndo { node, id, note }
    };
    Ok(notes.iter().map(read).collect())
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _};

    use super::*;

    #[tokio::test]
    async fn only_an_allowed_driver_powers_a_node_on_and_it_receives_only_node_names() {
        let dir = tempfile::tempdir().unwrap();
        let driver = dir.path().join("driver");
        fs::write(&driver, "#!/bin/sh\necho power-off-node\n[ $1 != undo ] || echo \"$*\" >>\"$0.log\"")
            .unwrap();
        fs::set_permissions(&driver, fs::Permissions::from_mode(0o755)).unwrap();
        let drivers = Drivers::default();
        assert!(power_on(&drivers, "a").await.unwrap_err().to_string().contains("--driver"));
        drivers.allow(&driver).unwrap();
        assert!(power_on(&drivers, "--all").await.is_err());
        assert!(power_on(&drivers, "a-1.example").await.unwrap().changed);
        assert_eq!(
            fs::read_to_string(dir.path().join("driver.log")).unwrap(),
            "undo power-off-node a-1.example\n"
        );
    }
}
