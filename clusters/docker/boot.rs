//! Waits until a kind node has booted far enough for `docker exec`.
//!
//! On cgroup v2, a command that starts before systemd has set up the cgroups stays in the node's root cgroup. The
//! kubelet cannot start while any process is there. See <https://github.com/kubernetes-sigs/kind/issues/2409>.
//!
//! The node's console shows that it has booted. A node that has run for three minutes also counts as booted, because
//! Docker may have rotated its log.

use std::{
    collections::BTreeMap,
    io,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bollard::{
    errors::Error,
    query_parameters::{InspectContainerOptions, LogsOptionsBuilder},
};
use futures::TryStreamExt;
use jiff::Timestamp;

use super::{Docker, containers::is_node};

/// A node's console prints one of these texts when commands are safe: its entrypoint has found cgroup v1, or systemd
/// has reached `multi-user.target`. kind waits for the same events.
pub const BOOTED: [&str; 2] = ["detected cgroup v1", "Multi-User System"];
/// A node that has run for this long counts as booted, because Docker may have rotated its log.
pub const BOOT_LIMIT: Duration = Duration::from_secs(180);
const PERIOD: Duration = Duration::from_millis(200);

/// The start time of the last boot that is known to have finished, by container ID.
static FINISHED: Mutex<BTreeMap<String, Timestamp>> = Mutex::new(BTreeMap::new());

fn finished() -> MutexGuard<'static, BTreeMap<String, Timestamp>> {
    FINISHED.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Docker {
    /// Waits while a kind node boots. Returns at once for any other container, and for one that does not run.
    pub(super) async fn await_boot(&self, container: &str) -> Result<(), Error> {
        loop {
            let found = self.engine.inspect_container(container, None::<InspectContainerOptions>).await?;
            let state = found.state.unwrap_or_default();
            let labels = found.config.and_then(|config| config.labels).unwrap_or_default();
            if !is_node(&labels) || state.running != Some(true) || state.paused == Some(true) {
                return Ok(());
            }
            let id: String = found.id.unwrap_or_default();
            let started: Timestamp =
                state.started_at.unwrap_or_default().parse().map_err(io::Error::other)?;
            let is_old: bool =
                Timestamp::now().duration_since(started).as_secs_f64() > BOOT_LIMIT.as_secs_f64();
            if is_old || finished().get(&id) == Some(&started) {
                return Ok(());
            }
            if has_booted(&self.console(container, started).await?, started) {
                finished().insert(id, started);
                return Ok(());
            }
            tokio::time::sleep(PERIOD).await;
        }
    }

    /// The output of a container from the second of `since` on. Each line begins with its time.
    async fn console(&self, container: &str, since: Timestamp) -> Result<String, Error> {
        let since: i32 = since.as_second().try_into().unwrap_or_default();
        let options = LogsOptionsBuilder::default().stdout(true).stderr(true).timestamps(true).since(since);
        let parts = self.engine.logs(container, Some(options.build())).map_ok(|part| part.to_string());
        parts.try_collect().await
    }
}

/// Whether the console shows that the boot which began at `started` has finished.
fn has_booted(console: &str, started: Timestamp) -> bool {
    console.lines().filter_map(|line| line.split_once(' ')).any(|(time, text)| {
        BOOTED.iter().any(|event| text.contains(event))
            && time.parse::<Timestamp>().is_ok_and(|time| time >= started)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_current_boot_counts() {
        let started: Timestamp = "2026-01-02T03:04:05.5Z".parse().unwrap();
        let booted =
            |time: &str, text: &str| has_booted(&format!("2026-01-02T03:04:{time}Z {text}\r\n"), started);
        let reached = "[\x1b[0;32m  OK  \x1b[0m] Reached target \x1b[0;1;39mmulti-user.target\x1b[0m - Multi-User System.";
        assert!(booted("07.1", reached) && booted("05.6", "INFO: detected cgroup v1"));
        assert!(!booted("05.4", reached), "the previous boot");
        assert!(!booted("05.6", "INFO: detected cgroup v2") && !booted("06", "Reached target basic.target"));
    }
}
