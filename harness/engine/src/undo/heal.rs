//! Undoes the faults of dead runs, as listed in their undo logs and on the clusters. Faults on nodes are
//! undone first, without the Kubernetes API.

use std::{collections::BTreeSet, fmt, path::Path, sync::Arc, time::Duration};

use recoup_clusters::{
    ClusterError, ClusterLock, Discarded, Holder, Poll, Progress, Provider,
    ownership::{NotedUndo, Role},
};
use recoup_model::{
    action::NodeAction,
    actions::{Action, ApiAction, ApiNote},
    cluster::topology::ProviderKind,
    remedy::Remedy,
};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{
    belonging::other_cluster,
    order::{IN_FLIGHT, undo_all},
    restored,
    undo_log::{self, CreatedCluster, Entry, UndoLog, Unreadable},
};
use crate::{
    error::EngineError,
    perform::{UNDO_RETRY_TIMEOUT, request_with_retries},
};

/// If an undo log is unchanged for this long, its run has no commands in flight: Docker commands time out
/// after 30 s.
const STALE: Duration = Duration::from_secs(60);
/// How long to wait for a lock whose holder is only cleaning up after a killed run, which takes at most 15 s.
const BRIEF_LIMIT: Duration = Duration::from_secs(30);
/// How long [`heal`] waits for such a holder. A reaper that must power a node on retries for five minutes.
const CLEANUP_LIMIT: Duration = Duration::from_secs(360);
/// How long to wait for any other lock: a dead process may hold it until the kernel has closed its
/// connections.
const DEATH_LIMIT: Duration = Duration::from_secs(2);
/// How long a node may take from power-on until its agent responds.
const BOOT_LIMIT: Duration = Duration::from_secs(180);
/// Providers time out after a minute when deleting a cluster. This limit is for a provider that hangs.
const DISCARD_LIMIT: Duration = Duration::from_secs(90);

/// The result of an undo or a cluster deletion that a killed run left pending.
#[derive(Debug)]
pub struct Healed {
    /// The name of that run.
    pub run: String,
    /// A description of the work, with its node or cluster.
    pub what: String,
    /// `Ok(true)` if something was changed, and `Ok(false)` if nothing was left to do.
    pub outcome: Result<bool, ClusterError>,
}

impl fmt::Display for Healed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.outcome {
            Ok(true) => write!(f, "{}: undone", self.what),
            Ok(false) => write!(f, "{}: nothing was left to undo", self.what),
            Err(error) => write!(f, "{}: NOT UNDONE: {error}", self.what),
        }
    }
}

/// The work that [`heal`] did or skipped.
#[derive(Debug, Default)]
pub struct Report {
    /// The result of each pending undo or deletion.
    pub healed: Vec<Healed>,
    /// The clusters on which recoup looked for faults.
    pub checked: Vec<String>,
    /// For each cluster that was skipped, a message about the process that uses it.
    pub in_use: Vec<String>,
    /// A message for each cluster whose undos could not be read.
    pub unchecked: Vec<String>,
    /// Undo logs that this version cannot read.
    pub unreadable: Vec<Unreadable>,
}

/// Takes a cluster's lock. Returns `None` if there is no such cluster. Waits if the current holder is only
/// undoing faults or is exiting.
///
/// # Errors
/// [`ClusterError::InUse`], or if the cluster's nodes do not respond.
pub async fn lock(
    provider: &dyn Provider,
    cluster: &str,
    holder: &Holder,
) -> Result<Option<Arc<dyn ClusterLock>>, ClusterError> {
    lock_after_cleanup(provider, cluster, holder, BRIEF_LIMIT).await
}

/// Like [`lock`], with the time to wait for a holder that is cleaning up.
async fn lock_after_cleanup(
    provider: &dyn Provider,
    cluster: &str,
    holder: &Holder,
    limit: Duration,
) -> Result<Option<Arc<dyn ClusterLock>>, ClusterError> {
    let began = Instant::now();
    loop {
        match provider.lock(cluster, holder).await {
            Ok(lock) => return Ok(Some(lock)),
            Err(ClusterError::NoSuchCluster(_)) => return Ok(None),
            Err(ClusterError::InUse { briefly, .. })
                if began.elapsed() < if briefly { limit } else { DEATH_LIMIT } =>
            {
                sleep(IN_FLIGHT / 10).await;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Undoes the faults that dead runs left on any cluster of this provider, whichever directory they ran from,
/// and deletes clusters that they left incomplete. Skips clusters that are in use or that show no trace of
/// recoup.
///
/// # Errors
/// If an undo log cannot be read, or the provider does not respond. An unreachable node is reported in the
/// result.
pub async fn heal(runs: &Path, provider: &dyn Provider) -> Result<Report, EngineError> {
    let found = undo_log::find(runs)?;
    let holder = Holder::this_process(Role::Heal, runs);
    let mut clusters = BTreeSet::new();
    let mut healed = Vec::new();
    let mut in_use = Vec::new();
    let mut checked: Vec<String> = Vec::new();
    for listed in provider.list().await? {
        let has_traces = provider.has_traces(&listed.name).await;
        checked.extend(has_traces.is_ok().then(|| listed.name.clone()));
        match has_traces {
            Ok(true) => drop(clusters.insert(listed.name)),
            Ok(false) | Err(ClusterError::NoSuchCluster(_)) => {}
            Err(error) => healed.push(unknown_run(&listed.name, error)),
        }
    }
    let mut elsewhere: Vec<(&UndoLog, String)> = Vec::new();
    for (_, undo_log) in &found.unhealed {
        for (_, cluster) in undo_log.open_clusters().into_iter().filter(|(kind, _)| *kind == provider.kind())
        {
            match other_cluster(undo_log, provider, &cluster).await {
                Some(_) => elsewhere.push((undo_log, cluster)),
                None => drop(clusters.insert(cluster)),
            }
        }
    }
    // Report these undos without locking the cluster that has taken their name.
    for (undo_log, cluster) in elsewhere.iter().filter(|(_, cluster)| !clusters.contains(cluster)) {
        healed.extend(heal_from_undo_log(undo_log, provider, cluster, false, &|_| ()).await);
    }
    // These clusters look clean, but are not.
    let is_unseen = |(_, kind, cluster): &&(_, Option<ProviderKind>, String)| {
        *kind == Some(provider.kind()) && !clusters.contains(cluster)
    };
    let unseen = found.held.iter().filter(is_unseen);
    let mut unchecked: Vec<String> = unseen
        .map(|(path, _, cluster)| {
            format!("{} lists a fault on {cluster}, and its run or reaper is still at work", path.display())
        })
        .collect();
    let is_existing = provider.kind().needs_context();
    for cluster in clusters {
        let lock = || lock_after_cleanup(provider, &cluster, &holder, CLEANUP_LIMIT);
        let is_unreachable = |error: &ClusterError| {
            is_existing && !matches!(error, ClusterError::InUse { .. } | ClusterError::Missing { .. })
        };
        let mut locked = lock().await;
        // This lock needs the API, which may be down until the undos from the undo logs have run.
        if locked.as_ref().is_err_and(is_unreachable) {
            let done: Vec<Healed> =
                heal_locked(&found.unhealed, provider, &cluster, None, false, Own::Keep(&[]), &mut unchecked)
                    .await?;
            let poll: Poll = Poll::new(IN_FLIGHT, UNDO_RETRY_TIMEOUT);
            while done.iter().any(|one| matches!(one.outcome, Ok(true)))
                && locked.as_ref().is_err_and(is_unreachable)
                && poll.again().await
            {
                locked = lock().await;
            }
            // With the lock, the failed undos are tried again.
            healed.extend(done.into_iter().filter(|one| one.outcome.is_ok() || locked.is_err()));
        }
        let held = match locked {
            Ok(held) => held,
            Err(error @ ClusterError::InUse { .. }) => {
                in_use.push(error.to_string());
                checked.retain(|name| *name != cluster);
                continue;
            }
            // It is not known whether another run uses the cluster.
            Err(error) => {
                checked.retain(|name| *name != cluster);
                healed.push(unknown_run(&cluster, error));
                continue;
            }
        };
        let restored = restored::pending(&found.unhealed, provider, &cluster).await;
        let done = heal_locked(
            &found.unhealed,
            provider,
            &cluster,
            held.as_deref(),
            false,
            Own::Keep(&[]),
            &mut unchecked,
        )
        .await?;
        // recoup's objects include the lock of a run that may be active, and the agents and stored undos that
        // the next attempt needs.
        let needs_objects = (is_existing && held.is_none()) || done.iter().any(|one| one.outcome.is_err());
        healed.extend(done);
        if !needs_objects {
            for (object, error) in restored::unready(provider, &cluster, restored).await {
                let run = "a killed run".to_owned();
                let what = format!("the fault on {object}");
                healed.push(Healed { run, what, outcome: Err(error) });
            }
            healed.extend(remove_objects(provider, &cluster).await);
        }
    }
    Ok(Report { healed, checked, in_use, unchecked, unreadable: found.unreadable })
}

/// The undos that the caller has stored on the cluster.
#[derive(Clone, Copy)]
pub enum Own<'a> {
    /// They are still needed.
    Keep(&'a [Entry]),
    /// They are to be run.
    Run(&'a [Entry]),
}

impl Own<'_> {
    fn kept(&self) -> &[Entry] {
        match self {
            Own::Keep(entries) => entries,
            Own::Run(_) => &[],
        }
    }

    fn removes(self, note: &ApiNote) -> bool {
        matches!(self, Own::Run(entries) if entries.iter().any(|entry| entry.undo == note.undo.clone().into()))
    }
}

/// Like [`heal`] for one cluster, called by the run that holds its lock. Returns a message for each undo and
/// for each ignored undo log.
///
/// Never deletes an `adopted` cluster, even if an earlier run planned to.
///
/// # Errors
/// If an undo fails, or an undo log that may list this cluster cannot be read. Do not use the cluster then.
pub async fn heal_cluster(
    runs: &Path,
    provider: &dyn Provider,
    cluster: &str,
    held: Option<&dyn ClusterLock>,
    adopted: bool,
    own: Own<'_>,
) -> Result<Vec<String>, EngineError> {
    let found = undo_log::find(runs)?;
    let mut sentences = Vec::new();
    for unreadable in &found.unreadable {
        unreadable.check(provider.kind(), cluster)?;
        sentences.push(format!(
            "ignoring an unreadable undo log, because it lists nothing to undo on {cluster}: {}",
            unreadable.why
        ));
    }
    for healed in heal_locked(&found.unhealed, provider, cluster, held, adopted, own, &mut Vec::new()).await?
    {
        sentences.push(format!("left by run {}: {healed}", healed.run));
        if !matches!(healed.outcome, Err(ClusterError::OtherCluster { .. })) {
            healed.outcome?;
        }
    }
    Ok(sentences)
}

/// Runs all pending work that is listed in the undo logs and on the cluster's nodes.
async fn heal_locked(
    undo_logs: &[(std::path::PathBuf, UndoLog)],
    provider: &dyn Provider,
    cluster: &str,
    held: Option<&dyn ClusterLock>,
    adopted: bool,
    own: Own<'_>,
    unchecked: &mut Vec<String>,
) -> Result<Vec<Healed>, EngineError> {
    let log = |message: String| tracing::info!("{message}");
    let mut healed = Vec::new();
    for (dir, undo_log) in undo_logs {
        let modified = std::fs::metadata(dir.join(undo_log::FILE)).and_then(|file| file.modified());
        let in_flight = modified.is_ok_and(|at| at.elapsed().is_ok_and(|ago| ago < STALE));
        let is_here = |made: &CreatedCluster| made.provider == provider.kind() && made.cluster == cluster;
        if adopted && undo_log.clusters().iter().any(is_here) {
            settle(undo_log, Vec::new(), Some(cluster)).await;
        }
        healed.extend(heal_from_undo_log(undo_log, provider, cluster, in_flight, &log).await);
    }
    // Commands from a process that just died may still arrive, and store further undos on the nodes.
    if let Some(free) = held.and_then(ClusterLock::free_since) {
        sleep_until(free + IN_FLIGHT).await;
    }
    // Without the lock, these undos might belong to the faults of an active run.
    if provider.kind().needs_context() && held.is_none() {
        return Ok(healed);
    }
    healed.extend(heal_from_nodes(provider, cluster, own.kept()).await);
    // The API may need time to recover after an undo on a node. If it stays down, the next experiment checks
    // again.
    let retry_timeout = if healed.iter().any(|one| matches!(one.outcome, Ok(true))) {
        UNDO_RETRY_TIMEOUT
    } else {
        Duration::ZERO
    };
    let noted = async {
        let api = provider.objects(cluster).await?;
        let listed = request_with_retries(&*api, &ApiAction::Notes, retry_timeout).await?;
        Ok(heal_from_api(provider, cluster, listed.notes, own, !adopted).await)
    };
    match noted.await {
        Ok(undone) => healed.extend(undone),
        Err(ClusterError::NoSuchCluster(_)) => {}
        Err(error) => unchecked
            .push(format!("{cluster}: recoup could not check for objects to restore or remove: {error}")),
    }
    if adopted {
        return Ok(healed);
    }
    for (name, token) in provider.unfinished().await?.into_iter().filter(|(name, _)| name == cluster) {
        let outcome = provider.discard(&name, &token, false, &log).await;
        healed.push(discarded(token, format!("incomplete cluster {name}"), outcome));
    }
    Ok(healed)
}

/// Runs the pending work in a killed run's undo log for one cluster: deletes the cluster, or undoes its
/// faults.
pub(crate) async fn heal_from_undo_log(
    undo_log: &UndoLog,
    provider: &dyn Provider,
    cluster: &str,
    in_flight: bool,
    progress: Progress<'_>,
) -> Vec<Healed> {
    let run = undo_log.run();
    let is_here = |kind: ProviderKind, name: &str| kind == provider.kind() && name == cluster;
    let mut healed = Vec::new();
    let mut entries = undo_log.pending();
    entries.retain(|entry| is_here(entry.provider, &entry.cluster));
    let made = undo_log.clusters().into_iter().find(|made| is_here(made.provider, &made.cluster));
    if let Some(made) = made.filter(|made| made.delete || !made.is_complete) {
        let discarding = provider.discard(cluster, &made.token, made.delete, progress);
        let outcome = timeout(DISCARD_LIMIT, discarding).await.unwrap_or_else(|_| {
            Err(ClusterError::TimedOut {
                waited: DISCARD_LIMIT,
                what: format!("the deletion of cluster {cluster}"),
                last: "the provider did not respond".to_owned(),
            })
        });
        let gone = match &outcome {
            Ok(Discarded::Deleted | Discarded::Nothing) => true,
            // A different cluster with the same name never had the faults. Without a token, it may be the
            // same cluster.
            Ok(Discarded::Foreign) => !made.token.is_empty(),
            Ok(Discarded::Complete) | Err(_) => false,
        };
        let done = if gone { std::mem::take(&mut entries) } else { Vec::new() };
        settle(undo_log, done, outcome.is_ok().then_some(cluster)).await;
        let what = if made.is_complete { "temporary cluster" } else { "incomplete cluster" };
        healed.push(discarded(run.clone(), format!("{what} {cluster}"), outcome));
    }
    for (entry, outcome) in undo_all(Some(undo_log), provider, entries, in_flight).await {
        healed.push(Healed { run: run.clone(), what: entry.to_string(), outcome });
    }
    healed
}

/// Records in the undo log that these undos are done, and that a cluster was deleted or is kept.
async fn settle(undo_log: &UndoLog, done: Vec<Entry>, cluster: Option<&str>) {
    let cluster = cluster.map(str::to_owned);
    let write = move |undo_log: &UndoLog| {
        let done = done.iter().map(|entry| undo_log.done(entry.id));
        // Apply all updates, even if one write fails.
        done.chain(cluster.map(|cluster| undo_log.settled(&cluster))).fold(Ok(()), Result::and)
    };
    if let Err(error) = undo_log.write_within_limit(write).await {
        tracing::warn!(%error, "the undo log could not be updated");
    }
}

fn discarded(run: String, what: String, outcome: Result<Discarded, ClusterError>) -> Healed {
    let why = match &outcome {
        Ok(Discarded::Complete) => " (kept, because its creation had finished)",
        Ok(Discarded::Foreign) => " (kept, because that run did not create the cluster that has this name)",
        _ => "",
    };
    let outcome = outcome.map(|what| what == Discarded::Deleted);
    Healed { run, what: format!("{what}{why}"), outcome }
}

/// The entry for a cluster that may have faults that no undo log lists.
fn unknown_run(cluster: &str, error: ClusterError) -> Healed {
    let run = "an unknown run".to_owned();
    let what = format!("faults on cluster {cluster}");
    Healed { run, what, outcome: Err(error) }
}

/// An undo that is stored on a cluster, for runs whose undo log is gone or in another directory.
struct StoredUndo {
    id: String,
    /// The node that stores the undo. Empty if it is stored in the API.
    node: String,
    /// The step number and the action. `None` if this version cannot read them.
    undo: Option<(u32, Action)>,
}

/// Runs the undos that are stored on a cluster's nodes, except the caller's `own`.
async fn heal_from_nodes(provider: &dyn Provider, cluster: &str, own: &[Entry]) -> Vec<Healed> {
    let noted = |NotedUndo { node, id, note }| StoredUndo {
        id,
        node,
        undo: note.map(|note| (note.step, note.undo.into())),
    };
    let mut healed = Vec::new();
    let mut found = provider.noted_undos(cluster).await;
    // While a driver has nodes powered off, the provider lists only those. The other notes follow after the boot.
    let powers_on =
        |undo: &NotedUndo| undo.note.as_ref().is_some_and(|note| note.undo == NodeAction::StartNode);
    if let Ok(undos) = &mut found
        && provider.kind().needs_context()
        && undos.iter().any(powers_on)
    {
        healed = undo_noted(provider, cluster, undos.drain(..).map(noted).collect()).await;
        if healed.iter().all(|undo| undo.outcome.is_ok()) {
            found = Poll::new(IN_FLIGHT, BOOT_LIMIT).retry(|| provider.noted_undos(cluster), |_| false).await;
        }
    }
    healed.extend(match found {
        Ok(mut undos) => {
            undos.retain(|undo| own.iter().all(|entry| entry.deadline.as_ref() != Some(&undo.id)));
            undo_noted(provider, cluster, undos.into_iter().map(noted).collect()).await
        }
        Err(ClusterError::NoSuchCluster(_)) => Vec::new(),
        Err(error) => vec![unknown_run(cluster, error)],
    });
    healed
}

/// Runs the undos that are stored in a cluster's API, except the caller's `own`. The caller must hold the
/// cluster's lock.
///
/// Whoever can write a Secret in recoup's namespace can forge a note. Unless the notes `are_trusted`, only those that
/// remove recoup's own objects are applied, and the others are errors.
pub(crate) async fn heal_from_api(
    provider: &dyn Provider,
    cluster: &str,
    mut notes: Vec<(String, Option<ApiNote>)>,
    own: Own<'_>,
    are_trusted: bool,
) -> Vec<Healed> {
    notes.retain(|(id, _)| own.kept().iter().all(|entry| entry.deadline.as_ref() != Some(id)));
    let unasked = notes.iter().filter_map(|(_, note)| note.as_ref()).filter(|note| {
        !are_trusted && note.undo.is_undo() && !note.undo.removes_only_own() && !own.removes(note)
    });
    let unasked: Vec<String> = unasked.map(|note| note.undo.name()).collect();
    if !unasked.is_empty() {
        let heal: Remedy = if provider.kind().needs_context() {
            Remedy::HealContext(cluster.to_owned())
        } else {
            Remedy::Heal(None)
        };
        let error = ClusterError::Unusable {
            name: cluster.to_owned(),
            what: format!("it stores undos that no undo log on this host lists ({})", unasked.join(", ")),
            remedy: format!(
                "if a killed run of yours left them, run `{heal}`; otherwise, delete the namespace recoup"
            ),
        };
        return vec![unknown_run(cluster, error)];
    }
    let noted = notes.into_iter().map(|(id, note)| {
        let undo = note.filter(|note| note.undo.is_undo()).map(|note| (note.step, note.undo.into()));
        StoredUndo { id, node: String::new(), undo }
    });
    undo_noted(provider, cluster, noted.collect()).await
}

async fn undo_noted(provider: &dyn Provider, cluster: &str, mut notes: Vec<StoredUndo>) -> Vec<Healed> {
    // An id consists of the run's name and the entry's number.
    let split = |id: &str| {
        let (run, number) = id.rsplit_once('-').unwrap_or((id, ""));
        (run.to_owned(), number.parse::<u64>().ok())
    };
    notes.sort_by_key(|note| std::cmp::Reverse(split(&note.id)));
    let mut healed = Vec::new();
    let mut entries = Vec::new();
    for (id, StoredUndo { id: name, node, undo }) in (1..).zip(notes) {
        let Some((step, undo)) = undo else {
            let place = if node.is_empty() { "in".to_owned() } else { format!("on {node} of") };
            let what = format!("undo {name} {place} {cluster}");
            let missing = format!(
                "the {what} was written by another version of recoup, and this version cannot read it"
            );
            let remedy = "heal the cluster with that version".to_owned();
            healed.push(Healed {
                run: split(&name).0,
                what,
                outcome: Err(ClusterError::Missing { missing, remedy }),
            });
            continue;
        };
        let provider = provider.kind();
        let cluster = cluster.to_owned();
        entries.push(Entry { id, provider, cluster, node, step, undo, deadline: Some(name) });
    }
    // It is unknown when these runs died, so commands may still be in flight.
    for (entry, outcome) in undo_all(None, provider, entries, true).await {
        let (run, _) = split(entry.deadline.as_deref().unwrap_or_default());
        healed.push(Healed { run, what: entry.to_string(), outcome });
    }
    healed
}

/// Removes the objects that a killed run left in a cluster that recoup did not create. Only for [`heal`]: a
/// run needs these objects, and removes them when it ends.
async fn remove_objects(provider: &dyn Provider, cluster: &str) -> Option<Healed> {
    let outcome = match provider.remove_leftover_objects(cluster).await {
        Ok(None) | Err(ClusterError::NoSuchCluster(_)) => return None,
        Ok(Some(left)) if left.is_empty() => Ok(true),
        Ok(Some(left)) => Err(ClusterError::Command {
            command: format!("removing recoup's objects from {cluster}"),
            status: "some objects remain".to_owned(),
            output: left.join("; "),
        }),
        Err(error) => Err(error),
    };
    let what = format!("recoup's objects in {cluster}, which recoup did not create");
    Some(Healed { run: "a killed run".to_owned(), what, outcome })
}
