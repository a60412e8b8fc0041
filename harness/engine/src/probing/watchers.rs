//! Watches the write probes' objects through each API server and the load balancer, as an informer does.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_clusters::Cluster;
use recoup_model::{
    cluster::observation::{Endpoint, Failure, Observation, Observed},
    probes::Stream,
    record::event::{Event, WatchEvent, read_back_name},
};
use tokio::{
    task::JoinSet,
    time::{Instant, interval, sleep, timeout},
};

use crate::{record::recorder::Recorder, sync::lock};

/// The delay before a closed watch is reopened: short compared with an API server's restart, but long enough
/// not to overload a server that rejects requests.
const REOPEN: Duration = Duration::from_millis(250);
/// Changes within this time are recorded together.
const FLUSH: Duration = Duration::from_millis(250);
/// How long a watcher may take to see the last acknowledged write.
const CATCH_UP: Duration = Duration::from_secs(10);
const CATCH_UP_PERIOD: Duration = Duration::from_millis(100);

/// The watchers of one experiment.
#[must_use]
pub struct Watchers {
    tasks: JoinSet<()>,
    logs: Vec<Arc<Log>>,
    recorder: Recorder,
    streams: Vec<u32>,
}

impl Watchers {
    /// Starts a watcher through each endpoint that the plan's streams write through.
    pub fn start(streams: &[Stream], cluster: &Arc<dyn Cluster>, recorder: &Recorder) -> Watchers {
        let mut endpoints: Vec<Endpoint> = Vec::new();
        let mut writes = Vec::new();
        for (index, stream) in (0_u32..).zip(streams) {
            if let Observation::ApiWrite { via, .. } = &stream.observation {
                endpoints.push(via.clone());
                writes.push(index);
            }
        }
        endpoints.sort();
        endpoints.dedup();
        let mut tasks = JoinSet::new();
        let mut logs = Vec::new();
        for endpoint in endpoints {
            let log = Arc::new(Log {
                through: read_back_name(&endpoint),
                recorder: recorder.clone(),
                state: Mutex::default(),
            });
            tasks.spawn(follow(Arc::clone(cluster), endpoint, Arc::clone(&log)));
            tasks.spawn(flush(Arc::clone(&log)));
            logs.push(log);
        }
        Watchers { tasks, logs, recorder: recorder.clone(), streams: writes }
    }

    /// Waits up to [`CATCH_UP`] until every watcher has seen every acknowledged write. Call this after writes
    /// have stopped.
    pub async fn catch_up(&self) {
        let written = self.recorder.experiment().into_iter().filter_map(|record| match record.event {
            Event::Sample(sample) if self.streams.contains(&sample.stream) => match sample.observed {
                Some(Observed::Acknowledged { revision, .. }) => revision,
                _ => None,
            },
            _ => None,
        });
        let Some(last) = written.max() else { return };
        let caught_up = || self.logs.iter().all(|log| lock(&log.state).known >= Some(last));
        let _ = timeout(CATCH_UP, async {
            while !caught_up() {
                sleep(CATCH_UP_PERIOD).await;
            }
        })
        .await;
    }

    /// Stops the watchers, and records the changes that are still pending.
    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
        self.logs.iter().for_each(|log| log.flush(&mut lock(&log.state)));
    }
}

/// Collects one watcher's events for the record.
struct Log {
    through: String,
    recorder: Recorder,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Changes that are not recorded yet.
    pending: Vec<u64>,
    /// The watcher has seen every change up to this revision. `None` if it must list again.
    known: Option<u64>,
    /// The watch is recorded as closed, and nothing has happened since.
    closed: bool,
}

impl Log {
    fn add(&self, news: WatchEvent) {
        let mut state = lock(&self.state);
        match &news {
            WatchEvent::Changed { revisions } => {
                state.known = state.known.max(revisions.iter().copied().max());
                state.pending.extend(revisions);
                return;
            }
            WatchEvent::Listed { revision } => state.known = Some(*revision),
            WatchEvent::Bookmark { revision } => state.known = state.known.max(Some(*revision)),
            WatchEvent::Expired => state.known = None,
            // Record consecutive failures to open the watch only once.
            WatchEvent::Closed { .. } if state.closed => return,
            WatchEvent::Opened { .. } | WatchEvent::Closed { .. } => {}
        }
        state.closed = matches!(news, WatchEvent::Closed { .. });
        self.flush(&mut state);
        self.record(news);
    }

    fn flush(&self, state: &mut State) {
        if !state.pending.is_empty() {
            let revisions = std::mem::take(&mut state.pending);
            self.record(WatchEvent::Changed { revisions });
        }
    }

    fn record(&self, news: WatchEvent) {
        self.recorder.record(Event::Watched { through: self.through.clone(), news });
    }
}

async fn follow(cluster: Arc<dyn Cluster>, endpoint: Endpoint, log: Arc<Log>) {
    loop {
        let after = lock(&log.state).known;
        let ended: Result<(), Failure> = cluster.watch(&endpoint, after, &|news| log.add(news)).await;
        log.add(WatchEvent::Closed { failure: ended.err() });
        sleep(REOPEN).await;
    }
}

async fn flush(log: Arc<Log>) {
    let mut ticks = interval(FLUSH);
    ticks.reset_at(Instant::now() + FLUSH);
    loop {
        ticks.tick().await;
        log.flush(&mut lock(&log.state));
    }
}
