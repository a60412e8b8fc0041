//! Records the CPU time and memory of the harness, and the CPU use of the cluster's host.

use std::{
    fmt::Display,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use recoup_clusters::Observer;
use recoup_model::record::{event::Event, processors::Processors};
use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep},
};

use crate::record::recorder::Recorder;

/// Time between two readings.
const PERIOD: Duration = Duration::from_secs(5);

/// The resources that a process has used.
#[derive(Clone, Copy, Debug)]
pub struct Used {
    /// CPU time since its start, in milliseconds.
    pub cpu_ms: u64,
    /// CPU time of child processes that have exited, in milliseconds.
    pub children_ms: u64,
    /// Resident memory, in KiB.
    pub rss_kib: u64,
}

/// Whether the nodes' host had no CPU time to spare between the last two readings. Clones share the state.
#[derive(Clone, Default)]
pub struct Saturation(Arc<AtomicBool>);

impl Saturation {
    pub(crate) fn get(&self) -> bool {
        self.0.load(Relaxed)
    }

    pub(crate) fn set(&self, is_saturated: bool) {
        self.0.store(is_saturated, Relaxed);
    }
}

/// Records this process' CPU time and memory until the returned task is dropped. Does nothing without /proc.
pub(crate) fn watch(recorder: &Recorder) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let recorder = recorder.clone();
    tasks.spawn(async move {
        while let Some(Used { cpu_ms, rss_kib, .. }) = used() {
            recorder.record(Event::Overhead { cpu_ms, rss_kib });
            sleep(PERIOD).await;
        }
    });
    tasks
}

/// Records the CPU use of the nodes' host, and updates `saturation`, until the returned task is dropped. Does nothing
/// if the provider cannot measure it.
pub(crate) fn watch_host(
    cluster: Arc<dyn Observer>,
    recorder: &Recorder,
    is_check: bool,
    saturation: Saturation,
) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let recorder = recorder.clone();
    // The simulation runs on virtual time, so this process' CPU time is meaningless there.
    let simulated = cluster.fingerprint().provider.simulated();
    let is_existing: bool = cluster.fingerprint().is_existing_on_this_host();
    tasks.spawn(async move {
        let mut ticks = interval(PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut previous: Option<Processors> = None;
        loop {
            ticks.tick().await;
            match cluster.processors().await {
                Ok(Some(processors)) => {
                    let own = used().filter(|_| !simulated);
                    let harness_ms = own.map_or(0, |used| used.cpu_ms + used.children_ms);
                    let reading: Processors = Processors { harness_ms, is_check, ..processors };
                    let reading: Processors = if is_existing { rest_as_cluster(reading) } else { reading };
                    let used: Option<Processors> =
                        previous.replace(reading).and_then(|earlier| reading.since(&earlier));
                    saturation.set(used.is_some_and(|used| used.exhausted()));
                    recorder.record(Event::Processors(reading));
                }
                Ok(None) => return,
                // The next reading covers the time since the last one.
                Err(error) => tracing::debug!(%error, "the host's CPU use could not be read"),
            }
        }
    });
    tasks
}

/// Measures how much of the host's CPU time is in use, in thousandths. `None` if the provider cannot measure it.
pub(crate) async fn measure_load(cluster: &dyn Observer) -> Option<u32> {
    let first: Processors = cluster.processors().await.ok()??;
    sleep(PERIOD).await;
    let used: Processors = cluster.processors().await.ok()??.since(&first)?;
    Some(used.permille(used.busy_ms))
}

/// Counts all CPU time except recoup's as the cluster's, because recoup does not know which processes belong to an
/// existing cluster. Otherwise, the cluster's own work would look like contention. As a result, a host that an
/// unrelated process saturates is reported as too small.
fn rest_as_cluster(reading: Processors) -> Processors {
    Processors { cluster_ms: reading.busy_ms.saturating_sub(reading.harness_ms), ..reading }
}

/// Returns the resource usage of this process so far, or `None` without /proc.
pub fn used() -> Option<Used> {
    used_by("self")
}

/// Like [`used`], for the process with this PID; also `None` if it has exited.
pub fn used_by(process: impl Display) -> Option<Used> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let rss = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let rss_kib = rss.trim().trim_end_matches("kB").trim().parse().ok()?;
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // Read `utime`, `stime`, `cutime` and `cstime`. Count the fields from the end of the executable's name,
    // which is in parentheses and may contain any character. See
    // <https://github.com/torvalds/linux/blob/master/Documentation/filesystems/proc.rst>.
    let fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(4);
    let ticks: Vec<u64> = fields.map_while(|field| field.parse().ok()).collect();
    let [user, system, children_user, children_system] = ticks.try_into().ok()?;
    // Linux reports hundredths of a second on every architecture (USER_HZ).
    let cpu_ms = (user + system) * 10;
    let children_ms = (children_user + children_system) * 10;
    Some(Used { cpu_ms, children_ms, rss_kib })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_work_of_an_existing_cluster_is_not_contention() {
        let busy =
            Processors { count: 2, busy_ms: 8000, idle_ms: 2000, harness_ms: 1000, ..Processors::default() };
        assert!(busy.contended());
        assert!(!rest_as_cluster(busy).contended());
        assert_eq!(rest_as_cluster(busy).cluster_ms, 7000);
    }

    #[test]
    fn reads_what_this_process_uses() {
        let Some(Used { rss_kib, .. }) = used() else { panic!("nothing was read") };
        assert!((1_000..10_000_000).contains(&rss_kib), "{rss_kib} KiB");
    }
}
