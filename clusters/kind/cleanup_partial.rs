//! Deletes a cluster whose creating process was killed. kind may still be running, and containers that it
//! requested from Docker may still appear.

use std::{path::Path, time::Duration};

use recoup_model::action::NodeAction;
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    command::{KindCli, SCRATCH},
    containers::{self, Container},
    docker::Docker,
    ownership::is_complete,
};
use crate::{
    ClusterError, Discarded, Progress,
    subprocess::{arguments, kill_group, pids},
};

/// The deletion is complete when no new container appears for this long. Docker starts one within a second.
const SETTLE_TIME: Duration = Duration::from_millis(1500);
/// The overall time limit, which also applies if kind hangs. The reaper or `recoup heal` retries later.
pub const LIMIT: Duration = Duration::from_secs(60);
/// The minimum time for listing the containers, even after the overall limit.
const CHECK_LIMIT: Duration = Duration::from_secs(5);
/// The polling interval.
const PERIOD: Duration = Duration::from_millis(250);

/// A container younger than this may belong to a cluster that is being created from another host or
/// container, whose processes are not visible here. After this time, the creator holds the cluster's lock.
const CREATION_GRACE: Duration = Duration::from_secs(20);

/// Deletes the cluster if it was created with `token`, and repeats that until no new container appears. Keeps
/// a complete cluster unless `even_complete` is set. The `kind` callback receives the time that remains of
/// `limit`.
pub async fn discard(
    docker: &Docker,
    name: &str,
    token: &str,
    even_complete: bool,
    progress: Progress<'_>,
    limit: Duration,
    kind: impl Fn(Duration) -> KindCli + Send + Sync,
) -> Result<Discarded, ClusterError> {
    let deadline = Instant::now() + limit;
    let mut result = Discarded::Nothing;
    let mut quiet_since = Instant::now();
    let mut last_error = String::new();
    let expired = |last: String| ClusterError::TimedOut {
        waited: limit,
        what: format!("the deletion of cluster {name}"),
        last,
    };
    loop {
        for pid in creators(Path::new("/proc"), name, token) {
            progress(format!("stopping kind (process {pid}), which is still creating cluster {name}"));
            // Also kills the docker commands that kind has started: recoup gives kind its own process group.
            kill_group(pid);
            result = Discarded::Deleted;
            quiet_since = Instant::now();
        }
        let listed = timeout_at(deadline.max(Instant::now() + CHECK_LIMIT), docker.containers(name)).await;
        let containers = listed.map_err(|_| expired(format!("Docker did not respond{last_error}")))??;
        if containers.is_empty() {
            if quiet_since.elapsed() >= SETTLE_TIME {
                return Ok(result);
            }
        } else if token.is_empty() || containers::token(&containers) != Some(token) {
            // At first a cluster may consist of its load balancer alone, which has no token.
            if containers::nodes(&containers).next().is_some() || quiet_since.elapsed() >= SETTLE_TIME {
                progress(format!("keeping cluster {name}, because this run did not create it"));
                return Ok(Discarded::Foreign);
            }
        } else if !even_complete && is_complete(docker, &containers).await? {
            progress(format!("keeping cluster {name}, because it was created completely"));
            return Ok(Discarded::Complete);
        } else if Instant::now() >= deadline {
            let count = containers.len();
            return Err(expired(format!("{count} of its containers are still there{last_error}")));
        } else {
            progress(format!("deleting kind cluster {name} ({} containers)", containers.len()));
            // A signal cannot kill a paused container.
            for paused in containers.iter().filter(|container| container.paused) {
                docker.change_state(&paused.name, &NodeAction::Unpause).await?;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let deleted = kind(left).delete(name).await;
            result = Discarded::Deleted;
            quiet_since = Instant::now();
            // kind may have failed on a container that was still being created, so check again.
            if let Err(error) = deleted {
                progress(format!("retrying the deletion: {error}"));
                last_error = format!("; {error}");
            }
        }
        sleep(PERIOD).await;
    }
}

/// Whether the cluster may still be being created: its kind process runs here, or its containers are new.
pub fn is_being_created(containers: &[Container], token: &str) -> bool {
    let name = containers.first().map(|container| container.cluster.as_str()).unwrap_or_default();
    let is_young = |container: &Container| container.created.elapsed().is_ok_and(|age| age < CREATION_GRACE);
    !creators(Path::new("/proc"), name, token).is_empty() || containers.iter().any(is_young)
}

/// Waits while an unfinished cluster is younger than [`CREATION_GRACE`]. Its creator may run on another host and not
/// hold the lock yet, and the first process to lock an unfinished cluster may delete it.
pub async fn give_precedence_to_creator(docker: &Docker, name: &str) -> Result<(), ClusterError> {
    let containers = docker.containers(name).await?;
    let Some(token) = containers::token(&containers) else { return Ok(()) };
    let ages = containers.iter().filter_map(|container| container.created.elapsed().ok());
    // There is no age if Docker's clock is ahead of this host's.
    let left = ages.min().map_or(Duration::ZERO, |age| CREATION_GRACE.saturating_sub(age));
    if !left.is_zero()
        && creators(Path::new("/proc"), name, token).is_empty()
        && !is_complete(docker, &containers).await?
    {
        sleep(left).await;
    }
    Ok(())
}

/// Returns the PIDs of the kind processes that are creating the cluster with this token.
fn creators(proc: &Path, name: &str, token: &str) -> Vec<u32> {
    pids(proc).into_iter().filter(|pid| is_creator(&arguments(proc, *pid), name, token)).collect()
}

/// Whether a command is recoup's `kind create` for that cluster: its configuration is in a folder named after the
/// token.
fn is_creator(words: &[String], name: &str, token: &str) -> bool {
    let after = |flag: &str| words.windows(2).find(|pair| pair[0] == flag).map(|pair| pair[1].as_str());
    let [program, verb, object, ..] = words else { return false };
    Path::new(program).file_name().is_some_and(|file| file == "kind")
        && (verb.as_str(), object.as_str()) == ("create", "cluster")
        && after("--name") == Some(name)
        && after("--config").is_some_and(|config| config.contains(&format!("/{SCRATCH}{token}-")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_kind_process_that_recoup_started_for_this_cluster_is_its_creator() {
        let words = |line: &str| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let ours =
            "kind create cluster --name c --image i --config /tmp/recoup-kind-t1-a1/kind.yaml --retain";
        assert!(is_creator(&words(ours), "c", "t1"));
        assert!(is_creator(&words(&format!("/usr/local/bin/{ours}")), "c", "t1"));
        for other in [
            ours.replace("--name c", "--name c2"),
            ours.replace("/recoup-kind-t1-a1/", "/mine/"),
            ours.replace("recoup-kind-t1-", "recoup-kind-t2-"),
            ours.replace("create", "delete"),
            ours.replace("kind create", "vi create"),
            format!("sh -c {ours}"),
            String::new(),
        ] {
            assert!(!is_creator(&words(&other), "c", "t1"), "{other}");
        }
    }
}
