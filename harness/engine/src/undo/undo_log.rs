//! The undo log: everything that must be undone, written to disk before the change is made.
//!
//! `ledger.jsonl` has one line for each registered undo and one for each completed undo, and lists the
//! clusters that the run creates. The file is locked while its run is alive, which is how `recoup heal`
//! detects dead runs. Each undo is also stored on its node (`NodeAction::DeadlineSet`) or in the API
//! (`ApiAction::Note`), in case this file is lost.
//!
//! The first line names the format. An undo log of another version is ignored, unless it may list an undo for
//! the cluster that is about to be used.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    fs::{File, OpenOptions, TryLockError},
    io::{self, Read, Write},
    ops::RangeBounds,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_clusters::ClusterIdentity;
use recoup_model::{
    action::NodeAction,
    actions::{Action, ApiAction, ApiNote},
    cluster::topology::ProviderKind,
    time::Span,
};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::{
    record::jobs::job_dirs,
    sync::{blocking, lock},
};

/// The undo log's file name in a run's directory.
pub const FILE: &str = "ledger.jsonl";

/// The step number for changes that are made before the first step and restored after the last one.
pub const SETUP: u32 = 0;

/// The lifetime of a change. Narrower scopes are undone first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// A fault.
    Step,
    /// A setup, or changed flags.
    Experiment,
    /// A setup that experiments share. The file does not distinguish it from an experiment's setup: it is
    /// older than all other changes, so the order of the entries is enough to clean up after a killed run.
    Session,
    /// A relay that starts before a setup and stops after it.
    Relay,
}

/// One undo.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Entry {
    /// The entry's number in this undo log.
    pub id: u64,
    /// The cluster's provider.
    pub provider: ProviderKind,
    /// The cluster.
    pub cluster: String,
    /// The node that the undo runs on or refers to. Empty if there is none.
    pub node: String,
    /// The number of the step to undo, from 1; or [`SETUP`].
    pub step: u32,
    /// The action that undoes the change.
    pub undo: Action,
    /// The id under which the undo is stored on the cluster (see `NodeAction::DeadlineSet`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<String>,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of = if matches!(self.undo, Action::Node(_)) { "of" } else { "in" };
        write!(f, "{} {of} {}", self.undo.name_on(&self.node), self.cluster)
    }
}

impl Entry {
    /// Returns the action that stores this undo on the cluster.
    ///
    /// A node runs a stored undo by itself once `after` has elapsed. An undo in the API waits for recoup. A
    /// driver's undo is not stored, because data from a cluster must never choose a command to run on this
    /// host.
    pub(crate) fn note(&self, after: Duration) -> Option<Action> {
        let id = self.deadline.clone()?;
        let step = self.step;
        match self.undo.clone() {
            Action::Node(undo) => {
                Some(NodeAction::DeadlineSet { id, after: Span(after), undo: Box::new(undo), step }.into())
            }
            Action::Api(undo) => Some(ApiAction::Note(Box::new(ApiNote { id, step, undo })).into()),
            Action::Driver(_) => None,
        }
    }

    /// Returns the action that removes the stored undo. A node's deadline would otherwise interfere with a
    /// later fault.
    pub(crate) fn clearing(&self) -> Option<Action> {
        let id = self.deadline.clone()?;
        match self.undo {
            Action::Node(_) => Some(NodeAction::DeadlineClear { id }.into()),
            Action::Api(_) => Some(ApiAction::ClearNote { id }.into()),
            Action::Driver(_) => None,
        }
    }

    /// Returns the entry's lane. Undos in one lane run sequentially. Each node has a lane, and so do the API
    /// and the drivers.
    pub(crate) fn lane(&self) -> (u8, String) {
        match self.undo {
            Action::Node(_) => (0, self.node.clone()),
            Action::Api(_) => (1, String::new()),
            Action::Driver(_) => (2, String::new()),
        }
    }
}

/// A cluster that the run is creating or has created, until it is deleted or marked as kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CreatedCluster {
    /// The cluster's provider.
    pub provider: ProviderKind,
    /// The cluster's name.
    pub cluster: String,
    /// Whether the run deletes the cluster when it ends.
    pub delete: bool,
    /// Marks the cluster as this run's (see [`recoup_clusters::ClusterCreation`]). Empty in undo logs of
    /// older versions.
    #[serde(default)]
    pub token: String,
    /// Whether creation has finished. An unfinished cluster is deleted.
    #[serde(default)]
    #[serde(rename = "whole")]
    pub is_complete: bool,
}

/// The time limit for a write. A disk that takes longer is treated as failed.
pub(crate) const DISK_LIMIT: Duration = Duration::from_secs(30);

/// The format that this version writes. Format 1 has no format line, format 2 no undos through the API,
/// format 3 no Helm releases and no relays, format 4 no canaries, format 5 no copies of canaries, and format 6 no
/// identities.
const FORMAT: u32 = 7;

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Line {
    Format {
        version: u32,
        recoup: String,
    },
    #[serde(rename = "armed")]
    UndoPending(Box<Entry>),
    /// The cluster to which the undos with this name belong.
    Identified {
        provider: ProviderKind,
        cluster: String,
        identity: ClusterIdentity,
    },
    Done(u64),
    #[serde(rename = "making")]
    CreationBegun(CreatedCluster),
    Made(String),
    Settled(String),
}

/// Why the undo log cannot be read or written. Nothing is injected then.
#[derive(Debug, thiserror::Error)]
pub enum UndoLogError {
    /// An I/O error on the file at this path.
    #[error("{0}: {1}")]
    File(PathBuf, #[source] io::Error),
    /// A line that this version cannot read.
    #[error("{path}:{line}: this version of recoup cannot read this undo log line: {why}")]
    Line {
        /// The file.
        path: PathBuf,
        /// The line's number, from 1.
        line: usize,
        /// The reason why the line cannot be read.
        why: String,
    },
    /// An unreadable undo log may list undos for the cluster that is about to be used.
    #[error(
        "{path} may list undos for cluster {cluster:?}, and this version of recoup cannot read it: {why}; \
         heal the cluster with the version that wrote it, or remove the file if the cluster has no faults \
         left"
    )]
    PendingUndos {
        /// The file.
        path: PathBuf,
        /// The cluster.
        cluster: String,
        /// The reason why the undo log cannot be read.
        why: String,
    },
    /// The run of the undo log at this path is still alive.
    #[error("{0}: the run is still active; stop it first with Ctrl-C, which undoes its faults")]
    Busy(PathBuf),
}

/// An open, locked undo log. Clones share it.
#[derive(Clone)]
pub struct UndoLog {
    path: Arc<PathBuf>,
    /// Locked before `state`, and held during disk I/O.
    file: Arc<Mutex<UndoLogFile>>,
    /// Never held during disk I/O, because probes and the signal handler may wait for this lock.
    pub(crate) state: Arc<Mutex<State>>,
}

struct UndoLogFile {
    file: File,
    /// Nothing was written yet, not even the format.
    new: bool,
    /// The last line is incomplete, because its writer died or the disk was full. The next one starts on a
    /// new line.
    cut: bool,
}

impl Drop for UndoLogFile {
    // Closing the file is not enough: a child process that another thread is just starting has it open, too.
    fn drop(&mut self) {
        self.file.unlock().ok();
    }
}

/// The state that results from applying all of an undo log's lines.
#[derive(Default)]
pub(crate) struct State {
    last_id: u64,
    pending: BTreeMap<u64, Entry>,
    /// The entries up to this id have the scope of the session.
    last_shared: u64,
    /// The relays have [`Scope::Relay`], and not that of the experiment.
    keeps_relays: bool,
    clusters: BTreeMap<String, CreatedCluster>,
    identities: BTreeMap<(ProviderKind, String), ClusterIdentity>,
}

impl State {
    fn apply(&mut self, line: Line) {
        match line {
            Line::Format { .. } => {}
            Line::UndoPending(entry) => {
                self.last_id = self.last_id.max(entry.id);
                self.pending.insert(entry.id, *entry);
            }
            Line::Identified { provider, cluster, identity } => {
                drop(self.identities.insert((provider, cluster), identity))
            }
            Line::Done(id) => drop(self.pending.remove(&id)),
            Line::CreationBegun(creation) => drop(self.clusters.insert(creation.cluster.clone(), creation)),
            Line::Made(name) => {
                if let Some(cluster) = self.clusters.get_mut(&name) {
                    cluster.is_complete = true;
                }
            }
            Line::Settled(name) => drop(self.clusters.remove(&name)),
        }
    }

    /// Parses an undo log. Also returns whether its last line is incomplete.
    fn read(path: &Path, text: &str) -> Result<(State, bool), UndoLogError> {
        let mut state = State::default();
        let complete = text.ends_with('\n') || text.is_empty();
        let count = text.lines().count();
        for (index, line) in text.lines().enumerate() {
            let unreadable = |why: String| UndoLogError::Line { path: path.to_owned(), line: index + 1, why };
            match serde_json::from_str(line) {
                Ok(Line::Format { version, recoup }) if version > FORMAT => {
                    return Err(unreadable(format!("format {version}, written by recoup {recoup}")));
                }
                Ok(line) => state.apply(line),
                // An incomplete line was not synced, so nothing was injected for it.
                Err(_) if !complete && index + 1 == count => {}
                Err(_) if line.trim().is_empty() => {}
                // Also an incomplete line, followed by lines from a later process.
                Err(source) if source.is_eof() => {}
                Err(error) => return Err(unreadable(error.to_string())),
            }
        }
        Ok((state, !complete))
    }

    /// See [`UndoLog::pending`].
    pub(crate) fn pending(&self) -> Vec<Entry> {
        self.pending.values().rev().cloned().collect()
    }
}

impl UndoLog {
    /// Opens the undo log in a run's directory, or creates it.
    ///
    /// # Errors
    /// If the undo log cannot be read, or its run is still alive.
    pub fn open(dir: &Path) -> Result<UndoLog, UndoLogError> {
        let path = dir.join(FILE);
        let failed = |source| UndoLogError::File(path.clone(), source);
        // Only the owner may read the file, because it may contain a Secret that a step deleted.
        let file = OpenOptions::new()
            .create(true)
            .read(true)
            .append(true)
            .mode(0o600)
            .open(&path)
            .map_err(failed)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(UndoLogError::Busy(path)),
            Err(TryLockError::Error(source)) => return Err(failed(source)),
        }
        // Wrap the file immediately, so that an error below also unlocks it.
        let mut file = UndoLogFile { file, new: false, cut: false };
        let mut text = String::new();
        file.file.read_to_string(&mut text).map_err(failed)?;
        let (state, cut) = State::read(&path, &text)?;
        file.new = text.is_empty();
        file.cut = cut;
        Ok(UndoLog {
            path: Arc::new(path),
            file: Arc::new(Mutex::new(file)),
            state: Arc::new(Mutex::new(state)),
        })
    }

    /// Writes to the undo log on a separate thread, and waits at most [`DISK_LIMIT`].
    ///
    /// # Errors
    /// If `write` fails or times out. After a timeout, the write may still complete.
    pub(crate) async fn write_within_limit<T: Send + 'static>(
        &self,
        write: impl FnOnce(&UndoLog) -> Result<T, UndoLogError> + Send + 'static,
    ) -> Result<T, UndoLogError> {
        let undo_log = self.clone();
        timeout(DISK_LIMIT, blocking(move || write(&undo_log))).await.unwrap_or_else(|_| {
            let why = format!("writing to the disk timed out after {}", Span(DISK_LIMIT));
            Err(UndoLogError::File(self.path.to_path_buf(), io::Error::new(io::ErrorKind::TimedOut, why)))
        })
    }

    /// Writes and syncs which cluster has this name. Call this before the cluster's first undo.
    ///
    /// # Errors
    /// If the identity is not safely on disk.
    pub fn identify(
        &self,
        provider: ProviderKind,
        cluster: &str,
        identity: ClusterIdentity,
    ) -> Result<(), UndoLogError> {
        self.append(&mut lock(&self.file), Line::Identified { provider, cluster: cluster.into(), identity })
    }

    /// The identity of the cluster to which the undos with this name belong, if the log has one.
    pub(crate) fn identity(&self, provider: ProviderKind, cluster: &str) -> Option<ClusterIdentity> {
        lock(&self.state).identities.get(&(provider, cluster.to_owned())).cloned()
    }

    /// The run's directory.
    pub(crate) fn dir(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }

    /// Writes and syncs an undo. Call this before making the change. The returned entry contains the id of
    /// the deadline that the caller must then set on the node.
    ///
    /// # Errors
    /// If the undo is not safely on disk. Do not inject the fault then.
    pub fn register_undo(
        &self,
        provider: ProviderKind,
        cluster: &str,
        node: &str,
        step: u32,
        undo: impl Into<Action>,
    ) -> Result<Entry, UndoLogError> {
        let undo = undo.into();
        let mut file = lock(&self.file);
        let id = lock(&self.state).last_id + 1;
        let deadline = Some(self.deadline(id));
        let entry = Entry { id, provider, cluster: cluster.into(), node: node.into(), step, undo, deadline };
        self.append(&mut file, Line::UndoPending(Box::new(entry.clone())))?;
        Ok(entry)
    }

    /// Returns a deadline id that is unique among the runs that use a node.
    fn deadline(&self, id: u64) -> String {
        let run = self.run().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        format!("{run}-{id}")
    }

    /// Returns a label value that is unique to this step of this run: a hash of the undo log's path, the PID,
    /// the step and the last entry's id.
    pub(crate) fn mark(&self, step: u32) -> String {
        use std::hash::{DefaultHasher, Hash, Hasher};
        let mut hasher = DefaultHasher::new();
        (&*self.path, std::process::id(), step, lock(&self.state).last_id).hash(&mut hasher);
        format!("{:08x}", hasher.finish() >> 32)
    }

    /// The run's name, which is that of its directory.
    pub(crate) fn run(&self) -> String {
        self.dir().file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Marks an undo as done, and erases the object's content from the file, because a run's directory may be
    /// published.
    pub fn done(&self, id: u64) -> Result<(), UndoLogError> {
        let entry = lock(&self.state).pending.get(&id).cloned();
        self.note(Line::Done(id))?;
        let Some(entry) = entry.filter(|entry| entry.undo.redacted() != entry.undo) else { return Ok(()) };
        let _writing = lock(&self.file);
        erase(&self.path, entry).map_err(|source| UndoLogError::File(self.path.to_path_buf(), source))
    }

    /// Writes and syncs that a cluster is about to be created, and whether the run deletes it at its end.
    ///
    /// # Errors
    /// If the entry is not safely on disk. Do not create the cluster then.
    pub fn begin_creation(
        &self,
        provider: ProviderKind,
        cluster: &str,
        token: &str,
        delete: bool,
    ) -> Result<(), UndoLogError> {
        let cluster = cluster.into();
        let token = token.into();
        let creation = CreatedCluster { provider, cluster, delete, token, is_complete: false };
        self.append(&mut lock(&self.file), Line::CreationBegun(creation))
    }

    /// Records that a cluster's creation finished.
    pub fn made(&self, cluster: &str) -> Result<(), UndoLogError> {
        self.note(Line::Made(cluster.into()))
    }

    /// Records that a cluster was deleted or is kept.
    pub fn settled(&self, cluster: &str) -> Result<(), UndoLogError> {
        self.note(Line::Settled(cluster.into()))
    }

    /// The undos that are left, latest first.
    pub fn pending(&self) -> Vec<Entry> {
        lock(&self.state).pending()
    }

    /// Returns the pending undos in these scopes, latest first.
    pub(crate) fn pending_in(&self, scopes: impl RangeBounds<Scope>) -> Vec<Entry> {
        let state = lock(&self.state);
        let scope = |entry: &Entry| match entry.step {
            SETUP if entry.undo == Action::Node(NodeAction::RelayStop) => {
                if state.keeps_relays {
                    Scope::Relay
                } else {
                    Scope::Experiment
                }
            }
            SETUP if entry.id <= state.last_shared => Scope::Session,
            SETUP => Scope::Experiment,
            _ => Scope::Step,
        };
        state.pending().into_iter().filter(|entry| scopes.contains(&scope(entry))).collect()
    }

    /// Moves all setup undos registered so far to [`Scope::Session`], or back to [`Scope::Experiment`].
    pub(crate) fn set_scope(&self, scope: Scope) {
        let mut state = lock(&self.state);
        state.last_shared = if scope == Scope::Session { state.last_id } else { 0 };
    }

    /// Moves the relays' undos to [`Scope::Relay`], or back to [`Scope::Experiment`].
    pub(crate) fn keep_relays(&self, keeps: bool) {
        lock(&self.state).keeps_relays = keeps;
    }

    /// Takes over an undo from another run. The undo keeps the id under which it is stored on the cluster.
    pub(crate) fn adopt(&self, entry: Entry) -> Result<(), UndoLogError> {
        let mut file = lock(&self.file);
        let id = lock(&self.state).last_id + 1;
        self.append(&mut file, Line::UndoPending(Box::new(Entry { id, ..entry })))
    }

    /// Returns the clusters that the run created and has not yet deleted or marked as kept.
    pub fn clusters(&self) -> Vec<CreatedCluster> {
        lock(&self.state).clusters.values().cloned().collect()
    }

    /// The clusters, with their providers, on which something is left to do: undos, or a deletion.
    pub fn open_clusters(&self) -> BTreeSet<(ProviderKind, String)> {
        let made = self.clusters().into_iter().filter(|made| made.delete || !made.is_complete);
        let made = made.map(|made| (made.provider, made.cluster));
        self.pending().into_iter().map(|entry| (entry.provider, entry.cluster)).chain(made).collect()
    }

    /// True if cleanup would be needed if the run died now.
    pub fn has_pending_work(&self) -> bool {
        !self.open_clusters().is_empty()
    }

    /// Writes an intended change. Memory is updated only after the write succeeds.
    fn append(&self, file: &mut UndoLogFile, line: Line) -> Result<(), UndoLogError> {
        self.write(file, &line)?;
        lock(&self.state).apply(line);
        Ok(())
    }

    /// Writes a completed change. Memory is updated even if the write fails.
    fn note(&self, line: Line) -> Result<(), UndoLogError> {
        lock(&self.state).apply(line.clone());
        self.write(&mut lock(&self.file), &line)
    }

    fn write(&self, to: &mut UndoLogFile, line: &Line) -> Result<(), UndoLogError> {
        let failed = |source| UndoLogError::File(self.path.to_path_buf(), source);
        let mut text = if to.cut { b"\n".to_vec() } else { Vec::new() };
        let format = Line::Format { version: FORMAT, recoup: env!("CARGO_PKG_VERSION").into() };
        for line in to.new.then_some(&format).into_iter().chain([line]) {
            serde_json::to_writer(&mut text, line).map_err(|error| failed(error.into()))?;
            text.push(b'\n');
        }
        // If the disk is full, part of the line may have been written.
        to.cut = true;
        to.file.write_all(&text).and_then(|()| to.file.sync_data()).map_err(failed)?;
        to.cut = false;
        to.new = false;
        Ok(())
    }
}

/// Overwrites the line of an entry with the redacted entry, padded to the same length.
fn erase(path: &Path, entry: Entry) -> io::Result<()> {
    let redacted = Entry { undo: entry.undo.redacted(), ..entry.clone() };
    let [old, new] = [entry, redacted].map(|entry| serde_json::to_vec(&Line::UndoPending(Box::new(entry))));
    let old = old?;
    let mut new = new?;
    let text = std::fs::read(path)?;
    // A line that is shorter than its redaction has no room for a secret.
    let Some(at) = text.windows(old.len()).position(|line| line == old).filter(|_| new.len() <= old.len())
    else {
        return Ok(());
    };
    new.resize(old.len(), b' ');
    OpenOptions::new().write(true).open(path)?.write_all_at(&new, at as u64)
}

/// The undo logs in a directory of runs that are of interest for healing.
#[derive(Default)]
pub struct FoundUndoLogs {
    /// The undo logs of dead runs with pending work (see [`UndoLog::has_pending_work`]), with their
    /// directories.
    pub unhealed: Vec<(PathBuf, UndoLog)>,
    /// The undo logs that this version cannot read.
    pub unreadable: Vec<Unreadable>,
    /// The undo logs that a run or its reaper holds, each with a cluster for which it lists an undo.
    pub held: BTreeSet<(PathBuf, Option<ProviderKind>, String)>,
}

/// An undo log that this version of recoup cannot read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// The file.
    pub path: PathBuf,
    /// The error message, including the line number.
    pub why: String,
    /// Clusters for which the undo log may list an undo, judging by its parsable lines, with their provider
    /// if known.
    pub affected_clusters: Vec<(Option<ProviderKind>, String)>,
}

impl Unreadable {
    /// Fails if the undo log may list an undo for this cluster.
    pub fn check(&self, provider: ProviderKind, cluster: &str) -> Result<(), UndoLogError> {
        if !self
            .affected_clusters
            .iter()
            .any(|(of, name)| name == cluster && of.is_none_or(|of| of == provider))
        {
            return Ok(());
        }
        let path = self.path.clone();
        let why = self.why.clone();
        Err(UndoLogError::PendingUndos { path, cluster: cluster.into(), why })
    }
}

/// Searches a directory of runs for undo logs of dead runs.
///
/// # Errors
/// If the directory cannot be read.
pub fn find(runs: &Path) -> Result<FoundUndoLogs, UndoLogError> {
    let mut found = FoundUndoLogs::default();
    let entries = match std::fs::read_dir(runs) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
        Err(source) => return Err(UndoLogError::File(runs.to_owned(), source)),
    };
    // Most undo logs are empty or missing: nothing was ever registered.
    let has_undo_log = |dir: &PathBuf| std::fs::metadata(dir.join(FILE)).is_ok_and(|file| file.len() > 0);
    let mut dirs: Vec<PathBuf> = Vec::new();
    for run in entries.flatten().map(|entry| entry.path()) {
        dirs.extend(job_dirs(&run));
        dirs.push(run);
    }
    dirs.retain(has_undo_log);
    dirs.sort();
    for dir in dirs {
        let path = dir.join(FILE);
        let affected =
            || affected_clusters(&String::from_utf8_lossy(&std::fs::read(&path).unwrap_or_default()));
        match UndoLog::open(&dir) {
            Ok(undo_log) if !undo_log.has_pending_work() => {}
            Ok(undo_log) => found.unhealed.push((dir, undo_log)),
            Err(UndoLogError::Busy(_)) => {
                found.held.extend(affected().into_iter().map(|(kind, cluster)| (path.clone(), kind, cluster)))
            }
            Err(error) => {
                let affected_clusters = affected();
                found.unreadable.push(Unreadable { path, why: error.to_string(), affected_clusters });
            }
        }
    }
    Ok(found)
}

/// Finds clusters with pending undos, using only the field names that all formats share.
fn affected_clusters(text: &str) -> Vec<(Option<ProviderKind>, String)> {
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

/// The undos that an undo log lists, latest first, even if another process holds it.
pub fn peek(dir: &Path) -> Result<Vec<Entry>, UndoLogError> {
    let path = dir.join(FILE);
    match std::fs::read_to_string(&path) {
        Ok(text) => Ok(State::read(&path, &text)?.0.pending()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(source) => Err(UndoLogError::File(path, source)),
    }
}

#[cfg(test)]
mod tests;
