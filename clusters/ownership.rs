//! The lock holder and the pending undos of a cluster. Both are stored on the cluster itself, because a run's
//! directory may be deleted, and the next run may come from another directory, user or container.
//!
//! - The lock is a locked file on each kind node, or a Lease on other clusters.
//! - Pending undos are files on the affected node, which are readable even if it is stopped, or Secrets for API
//!   objects. A node that a driver powers off has a ConfigMap.
//! - The name of a mount has a token of the creating run. After a crash, recoup deletes only a cluster with that
//!   token.
//! - `/kind/recoup.json` marks a cluster as recoup's. It also lists the nodes' IP addresses, because a Docker restart
//!   can reassign them. recoup then recreates its own cluster, or rejects an adopted one.

use std::{fmt, path::Path};

use async_trait::async_trait;
pub use recoup_node::Note;
use serde::{Deserialize, Serialize};

use crate::{ClusterError, subprocess::is_alive};

/// The purpose for which a process uses a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "`Display` describes them")]
pub enum Role {
    Run,
    Reaper,
    Heal,
    Maker,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Run => "a run",
            Role::Reaper => "the reaper (cleanup process) of a run",
            Role::Heal => "a command that undoes leftover faults",
            Role::Maker => "a command that creates or deletes the cluster",
        })
    }
}

/// The holder of a cluster's lock. Other processes show these details when they cannot acquire the lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub struct Holder {
    pub role: Role,
    /// The run directory, or the working directory of the process.
    pub dir: String,
    pub host: String,
    pub user: String,
    pub pid: u32,
    /// The boot ID and PID namespace in which `pid` is valid. Empty if the system does not expose them.
    #[serde(default)]
    pub scope: String,
    /// When the process requested the lock, for example `2026-01-31T12:00:00Z`.
    pub since: String,
    pub recoup: String,
}

impl Holder {
    /// Describes the current process as a holder, starting now.
    pub fn this_process(role: Role, dir: &Path) -> Holder {
        let read = |path: &str| std::fs::read_to_string(path).map(|text| text.trim().to_owned());
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let host = read("/proc/sys/kernel/hostname").ok().or_else(|| variable("HOSTNAME"));
        let dir = dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
        Holder {
            role,
            dir: dir.display().to_string(),
            host: host.unwrap_or_else(|| "an unknown host".to_owned()),
            user: variable("USER")
                .or_else(|| variable("LOGNAME"))
                .unwrap_or_else(|| format!("user {}", rustix::process::getuid().as_raw())),
            pid: std::process::id(),
            scope: this_scope(),
            since: jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
            recoup: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }

    /// Whether the holder's process is dead. Returns `None` if it ran on another host or in another
    /// container.
    pub fn is_dead(&self) -> Option<bool> {
        let here = !self.scope.is_empty() && self.scope == this_scope();
        here.then(|| !is_alive(self.pid))
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Holder { role, dir, host, user, pid, since, .. } = self;
        write!(f, "{role} since {since}: process {pid} of {user} on {host}, {dir}")
    }
}

impl ClusterError {
    /// Builds the error for a locked cluster. `holder` is `None` if the holder's details could not be read.
    pub(crate) fn in_use(cluster: &str, holder: Option<Holder>) -> ClusterError {
        ClusterError::InUse {
            cluster: cluster.to_owned(),
            briefly: holder.as_ref().is_some_and(|holder| holder.role != Role::Run),
            by: holder.map_or_else(|| "an unknown process".to_owned(), |holder| holder.to_string()),
        }
    }
}

/// See [`Holder::scope`].
fn this_scope() -> String {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
    let namespace = std::fs::read_link("/proc/self/ns/pid");
    match (boot, namespace) {
        (Ok(boot), Ok(namespace)) => format!("{} {}", boot.trim(), namespace.display()),
        _ => String::new(),
    }
}

/// A cluster's lock, held until it is dropped.
#[async_trait]
pub trait ClusterLock: Send + Sync {
    /// Whether this process still holds the lock on every running node: a node loses it when it restarts.
    fn is_held(&self) -> bool;

    /// Reacquires the lock on nodes that lost it, and acquires it on new nodes.
    ///
    /// # Errors
    /// Returns [`ClusterError::InUse`] or [`ClusterError::Missing`] if another process acquired the lock
    /// first.
    async fn renew(&self) -> Result<(), ClusterError>;

    /// When the previous holder released the lock; its last commands may still reach nodes shortly after. None if no
    /// previous holder is known.
    fn free_since(&self) -> Option<tokio::time::Instant>;

    /// Deletes the objects that were created for the lock. Call this only if no experiment used the cluster.
    async fn clean_up(&self) {}
}

/// A pending undo that is recorded in a file (a note) on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotedUndo {
    /// The node that stores the note.
    pub node: String,
    /// The note's name (see `NodeAction::DeadlineSet`).
    pub id: String,
    /// The note's content, or `None` if this version of recoup cannot parse it.
    pub note: Option<Note>,
}

impl NotedUndo {
    /// Parses a note from a node. Returns `None` for the temporary file of an incomplete write.
    pub(crate) fn read(node: &str, name: &str, text: &[u8]) -> Option<NotedUndo> {
        let id = name.strip_suffix(".json")?.to_owned();
        Some(NotedUndo { node: node.to_owned(), id, note: serde_json::from_slice(text).ok() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_holder_is_described_with_its_start_time_process_and_folder() {
        let dir = tempfile::tempdir().unwrap();
        let holder = Holder::this_process(Role::Run, dir.path());
        let text = holder.to_string();
        assert!(text.starts_with("a run since 20"), "{text}");
        let here = dir.path().canonicalize().unwrap();
        assert!(text.contains(&format!("process {}", std::process::id())), "{text}");
        assert!(text.ends_with(&here.display().to_string()), "{text}");
        let written = serde_json::to_string(&holder).unwrap();
        assert_eq!(serde_json::from_str::<Holder>(&written).unwrap(), holder);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn liveness_of_a_holder_is_known_only_on_its_own_host() {
        let holder = Holder::this_process(Role::Heal, Path::new("."));
        assert_eq!(holder.is_dead(), Some(false));
        let mut child = std::process::Command::new("true").spawn().unwrap();
        let pid = child.id();
        let is_dead = |_| {
            std::thread::sleep(std::time::Duration::from_millis(5));
            Holder { pid, ..holder.clone() }.is_dead() == Some(true)
        };
        assert!((0..1000).any(is_dead), "a zombie process must count as dead");
        child.wait().unwrap();
        assert_eq!(Holder { scope: "another host".into(), pid, ..holder.clone() }.is_dead(), None);
        assert_eq!(Holder { scope: String::new(), pid, ..holder }.is_dead(), None);
    }
}
