//! The undo ledger: everything that must be undone, written to disk before the change is made.
//!
//! `ledger.jsonl` has one line for each undo that is registered and one for each that was carried out, and lists the clusters
//! that the run creates. It is locked while its run is alive, so that `recoup heal` can tell a dead run. Each undo is
//! noted on its node as well (`NodeAction::DeadlineSet`), in case this file is lost.
//!
//! The first line names the format. A ledger of another version is ignored, unless it may list an undo for the cluster
//! that is about to be used.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    fs::{File, OpenOptions, TryLockError},
    io::{self, Read, Write},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_clusters::{ClusterError, Nodes};
use recoup_model::{action::NodeAction, cluster::topology::ProviderKind, time::Span};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::sync::{blocking, lock};

/// The ledger's file name in a run's directory.
pub const FILE: &str = "ledger.jsonl";

/// The step number of what is set up before the first step and restored after the last one.
pub const SETUP: u32 = 0;

/// One undo.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Entry {
    /// Its number in this ledger.
    pub id: u64,
    /// The cluster's provider.
    pub provider: ProviderKind,
    /// The cluster.
    pub cluster: String,
    /// The node.
    pub node: String,
    /// The step that it undoes, from 1; or [`SETUP`].
    pub step: u32,
    /// The action that undoes it.
    pub undo: NodeAction,
    /// The name of the node's own deadline for it (see `NodeAction::DeadlineSet`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<String>,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {} of {}", self.undo.name(), self.node, self.cluster)
    }
}

impl Entry {
    /// The action that has the node carry out this undo by itself after some time.
    pub(crate) fn deadline_action(&self, after: Duration) -> Option<NodeAction> {
        let id = self.deadline.clone()?;
        let (after, undo) = (Span(after), Box::new(self.undo.clone()));
        Some(NodeAction::DeadlineSet { id, after, undo, step: self.step })
    }

    /// Clears the node's own deadline, which would otherwise interfere with a later fault.
    pub(crate) async fn clear_deadline(&self, nodes: &dyn Nodes) -> Result<(), ClusterError> {
        if let Some(id) = &self.deadline {
            nodes.act(&self.node, &NodeAction::DeadlineClear { id: id.clone() }).await?;
        }
        Ok(())
    }
}

/// A cluster that the run creates or has created, until it is deleted or left to stay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MadeCluster {
    /// Its provider.
    pub provider: ProviderKind,
    /// Its name.
    pub cluster: String,
    /// The run deletes it when it ends.
    pub delete: bool,
    /// Marks the cluster as this run's (see [`recoup_clusters::ClusterCreation`]). Empty in ledgers of older versions.
    #[serde(default)]
    pub token: String,
    /// It is complete. An unfinished cluster is deleted.
    #[serde(default)]
    pub whole: bool,
}

/// The longest time for a write. A disk that takes longer has failed.
pub(crate) const DISK_LIMIT: Duration = Duration::from_secs(30);

/// The format that this version writes. Version 1 had no format line.
const FORMAT: u32 = 2;

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Line {
    Format {
        version: u32,
        recoup: String,
    },
    #[serde(rename = "armed")]
    RollbackPending(Box<Entry>),
    Done(u64),
    #[serde(rename = "making")]
    CreationBegun(MadeCluster),
    Made(String),
    Settled(String),
}

/// Why the ledger cannot be read or written. Nothing is injected then.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    /// The file at this path, and the system's error.
    #[error("{0}: {1}")]
    File(PathBuf, #[source] io::Error),
    /// A line that this version cannot read.
    #[error("{path}:{line}: not a line of a ledger that this version of recoup can read: {why}")]
    Line {
        /// The file.
        path: PathBuf,
        /// The line's number, from 1.
        line: usize,
        /// What is wrong with it.
        why: String,
    },
    /// An unreadable ledger may list undos for the cluster that is about to be used.
    #[error(
        "{path} may list undos for cluster {cluster:?}, and this version of recoup cannot read it: {why}; \
         heal the cluster with the version that wrote it, or remove the file if the cluster has no faults \
         left"
    )]
    PendingRollbacks {
        /// The file.
        path: PathBuf,
        /// The cluster.
        cluster: String,
        /// Why it cannot be read.
        why: String,
    },
    /// The run of the ledger at this path is still alive.
    #[error("{0}: its run is still active; stop it first with Ctrl-C, which undoes its faults")]
    Busy(PathBuf),
}

/// An open, locked ledger. Clones share it.
#[derive(Clone)]
pub struct Ledger {
    path: Arc<PathBuf>,
    /// Locked before `state`, and for as long as the disk takes.
    file: Arc<Mutex<LedgerFile>>,
    /// Never locked while the disk works: probes and the signal handler may wait for it.
    pub(crate) state: Arc<Mutex<State>>,
}

struct LedgerFile {
    file: File,
    /// Nothing was written yet, not even the format.
    new: bool,
    /// The last line is incomplete, because its writer died or the disk was full. The next one starts on a new line.
    cut: bool,
}

/// The sum of a ledger's lines.
#[derive(Default)]
pub(crate) struct State {
    last_id: u64,
    pending: BTreeMap<u64, Entry>,
    clusters: BTreeMap<String, MadeCluster>,
}

impl State {
    fn apply(&mut self, line: Line) {
        match line {
            Line::Format { .. } => {}
            Line::RollbackPending(entry) => {
                self.last_id = self.last_id.max(entry.id);
                self.pending.insert(entry.id, *entry);
            }
            Line::Done(id) => drop(self.pending.remove(&id)),
            Line::CreationBegun(creation) => drop(self.clusters.insert(creation.cluster.clone(), creation)),
            Line::Made(name) => {
                if let Some(cluster) = self.clusters.get_mut(&name) {
                    cluster.whole = true;
                }
            }
            Line::Settled(name) => drop(self.clusters.remove(&name)),
        }
    }

    /// Reads a ledger's text; true if its last line is incomplete.
    fn read(path: &Path, text: &str) -> Result<(State, bool), LedgerError> {
        let mut state = State::default();
        let complete = text.ends_with('\n') || text.is_empty();
        let count = text.lines().count();
        for (index, line) in text.lines().enumerate() {
            let unreadable = |why: String| LedgerError::Line { path: path.to_owned(), line: index + 1, why };
            match serde_json::from_str(line) {
                Ok(Line::Format { version, recoup }) if version > FORMAT => {
                    return Err(unreadable(format!("format {version}, written by recoup {recoup}")));
                }
                Ok(line) => state.apply(line),
                // An incomplete line was not synced, so nothing was injected for it.
                Err(_) if !complete && index + 1 == count => {}
                Err(_) if line.trim().is_empty() => {}
                // The same, with lines of a later process after it.
                Err(source) if source.is_eof() => {}
                Err(error) => return Err(unreadable(error.to_string())),
            }
        }
        Ok((state, !complete))
    }

    /// See [`Ledger::pending`].
    pub(crate) fn pending(&self) -> Vec<Entry> {
        self.pending.values().rev().cloned().collect()
    }
}

impl Ledger {
    /// Opens the ledger in a run's directory, or creates it.
    ///
    /// # Errors
    /// Where it cannot be read, or its run is alive.
    pub fn open(dir: &Path) -> Result<Ledger, LedgerError> {
        let path = dir.join(FILE);
        let failed = |source| LedgerError::File(path.clone(), source);
        let mut file = OpenOptions::new().create(true).read(true).append(true).open(&path).map_err(failed)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(LedgerError::Busy(path)),
            Err(TryLockError::Error(source)) => return Err(failed(source)),
        }
        let mut text = String::new();
        file.read_to_string(&mut text).map_err(failed)?;
        let (state, cut) = State::read(&path, &text)?;
        let file = LedgerFile { file, new: text.is_empty(), cut };
        Ok(Ledger {
            path: Arc::new(path),
            file: Arc::new(Mutex::new(file)),
            state: Arc::new(Mutex::new(state)),
        })
    }

    /// Writes to the ledger on a thread of its own, for at most [`DISK_LIMIT`].
    ///
    /// # Errors
    /// Those of `write`, or that the disk does not answer. It may still be written then.
    pub(crate) async fn write_within_limit<T: Send + 'static>(
        &self,
        write: impl FnOnce(&Ledger) -> Result<T, LedgerError> + Send + 'static,
    ) -> Result<T, LedgerError> {
        let ledger = self.clone();
        timeout(DISK_LIMIT, blocking(move || write(&ledger))).await.unwrap_or_else(|_| {
            let why = format!("the disk has not answered for {}", Span(DISK_LIMIT));
            Err(LedgerError::File(self.path.to_path_buf(), io::Error::new(io::ErrorKind::TimedOut, why)))
        })
    }

    /// Writes and syncs an undo, before the change that it undoes is made. The entry names the deadline that the node
    /// must then be given.
    ///
    /// # Errors
    /// Where it is not safely on disk: do not inject.
    pub fn register_rollback(
        &self,
        provider: ProviderKind,
        cluster: &str,
        node: &str,
        step: u32,
        undo: NodeAction,
    ) -> Result<Entry, LedgerError> {
        let mut file = lock(&self.file);
        let id = lock(&self.state).last_id + 1;
        let deadline = Some(self.deadline(id));
        let entry = Entry { id, provider, cluster: cluster.into(), node: node.into(), step, undo, deadline };
        self.append(&mut file, Line::RollbackPending(Box::new(entry.clone())))?;
        Ok(entry)
    }

    /// A deadline's name: no two runs use the same one on a node.
    fn deadline(&self, id: u64) -> String {
        let run = self.run().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        format!("{run}-{id}")
    }

    /// The run's name, which is that of its directory.
    pub(crate) fn run(&self) -> String {
        self.path.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Notes that an undo was carried out.
    pub fn done(&self, id: u64) -> Result<(), LedgerError> {
        self.note(Line::Done(id))
    }

    /// Writes and syncs that a cluster is about to be created, and whether the run deletes it at its end.
    ///
    /// # Errors
    /// Where it is not safely on disk: do not create it.
    pub fn begin_creation(
        &self,
        provider: ProviderKind,
        cluster: &str,
        token: &str,
        delete: bool,
    ) -> Result<(), LedgerError> {
        let (cluster, token) = (cluster.into(), token.into());
        let creation = MadeCluster { provider, cluster, delete, token, whole: false };
        self.append(&mut lock(&self.file), Line::CreationBegun(creation))
    }

    /// Notes that a cluster is complete.
    pub fn made(&self, cluster: &str) -> Result<(), LedgerError> {
        self.note(Line::Made(cluster.into()))
    }

    /// Notes that a cluster was deleted or is to stay.
    pub fn settled(&self, cluster: &str) -> Result<(), LedgerError> {
        self.note(Line::Settled(cluster.into()))
    }

    /// The undos that are left, latest first.
    pub fn pending(&self) -> Vec<Entry> {
        lock(&self.state).pending()
    }

    /// The clusters that the run has created and not settled yet.
    pub fn clusters(&self) -> Vec<MadeCluster> {
        lock(&self.state).clusters.values().cloned().collect()
    }

    /// The clusters, with their providers, on which something is left to do: undos, or a deletion.
    pub fn open_clusters(&self) -> BTreeSet<(ProviderKind, String)> {
        let made = self.clusters().into_iter().filter(|made| made.delete || !made.whole);
        let made = made.map(|made| (made.provider, made.cluster));
        self.pending().into_iter().map(|entry| (entry.provider, entry.cluster)).chain(made).collect()
    }

    /// True if the run, once it is dead, leaves something to do.
    pub fn has_pending_work(&self) -> bool {
        !self.open_clusters().is_empty()
    }

    /// Writes what is about to happen. It counts once it is on disk.
    fn append(&self, file: &mut LedgerFile, line: Line) -> Result<(), LedgerError> {
        self.write(file, &line)?;
        lock(&self.state).apply(line);
        Ok(())
    }

    /// Writes what has happened. It counts at once, and even if the disk refuses it.
    fn note(&self, line: Line) -> Result<(), LedgerError> {
        lock(&self.state).apply(line.clone());
        self.write(&mut lock(&self.file), &line)
    }

    fn write(&self, to: &mut LedgerFile, line: &Line) -> Result<(), LedgerError> {
        let failed = |source| LedgerError::File(self.path.to_path_buf(), source);
        let mut text = if to.cut { b"\n".to_vec() } else { Vec::new() };
        let format = Line::Format { version: FORMAT, recoup: env!("CARGO_PKG_VERSION").into() };
        for line in to.new.then_some(&format).into_iter().chain([line]) {
            serde_json::to_writer(&mut text, line).map_err(|error| failed(error.into()))?;
            text.push(b'\n');
        }
        // If the disk is full, part of the line may have been written.
        to.cut = true;
        to.file.write_all(&text).and_then(|()| to.file.sync_data()).map_err(failed)?;
        (to.cut, to.new) = (false, false);
        Ok(())
    }
}

/// The ledgers in a directory of runs that are of interest for healing.
#[derive(Default)]
pub struct Found {
    /// Of dead runs that left something to do (see [`Ledger::has_pending_work`]), with their directories.
    pub unhealed: Vec<(PathBuf, Ledger)>,
    /// Those that this version cannot read.
    pub unreadable: Vec<Unreadable>,
}

/// A ledger that this version of recoup cannot read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// The file.
    pub path: PathBuf,
    /// Why, with the line.
    pub why: String,
    /// Clusters for which it may list an undo, as far as its lines can be understood, with their provider if that is known.
    pub owing: Vec<(Option<ProviderKind>, String)>,
}

impl Unreadable {
    /// Fails if the ledger may list an undo for this cluster.
    pub fn check(&self, provider: ProviderKind, cluster: &str) -> Result<(), LedgerError> {
        if !self.owing.iter().any(|(of, name)| name == cluster && of.is_none_or(|of| of == provider)) {
            return Ok(());
        }
        let (path, why) = (self.path.clone(), self.why.clone());
        Err(LedgerError::PendingRollbacks { path, cluster: cluster.into(), why })
    }
}

/// Searches a directory of runs for ledgers of dead runs.
///
/// # Errors
/// Where the directory cannot be read.
pub fn find(runs: &Path) -> Result<Found, LedgerError> {
    let mut found = Found::default();
    let entries = match std::fs::read_dir(runs) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
        Err(source) => return Err(LedgerError::File(runs.to_owned(), source)),
    };
    // Most ledgers are empty or missing: nothing was ever registered.
    let has_ledger = |dir: &PathBuf| std::fs::metadata(dir.join(FILE)).is_ok_and(|file| file.len() > 0);
    let mut dirs: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).filter(has_ledger).collect();
    dirs.sort();
    for dir in dirs {
        match Ledger::open(&dir) {
            Ok(ledger) if !ledger.has_pending_work() => {}
            Ok(ledger) => found.unhealed.push((dir, ledger)),
            Err(LedgerError::Busy(_)) => {}
            Err(error) => {
                let path = dir.join(FILE);
                let text = std::fs::read(&path).unwrap_or_default();
                let owing = owing(&String::from_utf8_lossy(&text));
                found.unreadable.push(Unreadable { path, why: error.to_string(), owing });
            }
        }
    }
    Ok(found)
}

/// Clusters with undos that were registered and not done, by the field names that all formats share.
fn owing(text: &str) -> Vec<(Option<ProviderKind>, String)> {
    let mut pending = BTreeMap::new();
    for line in text.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok()) {
        if let Some(cluster) = line["armed"]["cluster"].as_str() {
            let provider = ProviderKind::deserialize(&line["armed"]["provider"]).ok();
            pending.insert(line["armed"]["id"].to_string(), (provider, cluster.to_owned()));
        } else if !line["done"].is_null() {
            pending.remove(&line["done"].to_string());
        }
    }
    pending.into_values().collect()
}

/// The undos that a ledger lists, latest first, even if another process holds it.
pub fn peek(dir: &Path) -> Result<Vec<Entry>, LedgerError> {
    let path = dir.join(FILE);
    match std::fs::read_to_string(&path) {
        Ok(text) => Ok(State::read(&path, &text)?.0.pending()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(source) => Err(LedgerError::File(path, source)),
    }
}

#[cfg(test)]
mod tests;
