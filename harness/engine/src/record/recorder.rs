//! The record of a run. Every event goes to the listener and to the thread that writes the file (see
//! `writer`). Only the events of the current experiment stay in memory. Methods do not wait for the disk
//! unless documented.

use std::{
    fs::{File, OpenOptions},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_model::{
    history::HistoryEntry,
    record::{
        event::{Activity, Event, Record, WatchEvent},
        lines::Lines,
    },
    secrets,
    time::Offset,
};
use tokio::time::{Instant, sleep};

use super::writer::Writer;
use crate::{
    error::EngineError,
    sync::{blocking, lock},
};

/// A callback that receives every record when it is written. Must not block.
pub type Listener = Arc<dyn Fn(&Record) + Send + Sync>;

/// The run's monotonic clock. Under tokio's paused time it is the virtual one.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    origin: Instant,
}

impl Clock {
    /// Starts at offset 0 now.
    pub fn start() -> Clock {
        Clock { origin: Instant::now() }
    }

    /// The current offset.
    pub fn now(self) -> Offset {
        self.offset(Instant::now())
    }

    /// The offset of an instant.
    pub fn offset(self, instant: Instant) -> Offset {
        Offset::default().plus(instant.saturating_duration_since(self.origin))
    }
}

/// Writes the record of a run. Clones write to the same file.
#[derive(Clone)]
pub struct Recorder {
    clock: Clock,
    listener: Listener,
    path: Arc<PathBuf>,
    inner: Arc<Mutex<Inner>>,
    writer: Arc<Writer>,
    /// Whether the events are only kept in memory.
    is_detached: bool,
}

#[derive(Default)]
struct Inner {
    /// The records since the last experiment began. Samples are dropped when the experiment finishes.
    records: Vec<Record>,
    /// Incremented whenever an experiment begins or ends.
    number: u64,
    lines: Lines,
}

/// Returns true for event types that occur thousands of times. Of these, only samples and gaps in the history
/// contain messages.
fn is_frequent(event: &Event) -> bool {
    matches!(
        event,
        Event::Sample(_)
            | Event::Watched { news: WatchEvent::Changed { .. }, .. }
            | Event::History { .. }
            | Event::Requested(_)
            | Event::RuleMatch(_)
            | Event::ClientWatchEnded { .. }
    )
}

/// Registers the secrets in this process's environment, which commands inherit and may print.
pub fn register_environment() {
    let variables = std::env::vars_os();
    secrets::register_variables(
        variables.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())),
    );
}

/// Removes the secrets from an event. Error messages of servers, clients and commands often repeat them.
fn without_secrets(mut event: Event) -> Event {
    match &mut event {
        Event::Sample(sample) => {
            if let Some(failure) = &mut sample.failure {
                failure.message = secrets::hide(&failure.message).into_owned();
            }
            event
        }
        Event::History { entry } => {
            if let HistoryEntry::Interrupted { reason, .. } = &mut **entry {
                *reason = secrets::hide(reason).into_owned();
            }
            event
        }
        other if is_frequent(other) => event,
        _ => {
            let record = Record { at: Offset::default(), event };
            let hide = || -> serde_json::Result<Option<Record>> {
                let mut json: serde_json::Value = serde_json::from_slice(&record.to_json()?)?;
                secrets::hide_in(&mut json)
                    .then(|| Record::from_json(&serde_json::to_vec(&json)?))
                    .transpose()
            };
            match hide() {
                Ok(hidden) => hidden.unwrap_or(record).event,
                Err(error) => Event::Note {
                    message: format!(
                        "an event was not recorded, because it is invalid without its secrets: {error}"
                    ),
                },
            }
        }
    }
}

impl Recorder {
    /// Creates the file.
    pub fn create(path: &Path, clock: Clock, listener: Listener) -> Result<Recorder, EngineError> {
        register_environment();
        let file = OpenOptions::new().create_new(true).append(true).open(path);
        Recorder::write_to(file, path, clock, listener)
    }

    fn write_to(
        file: std::io::Result<File>,
        path: &Path,
        clock: Clock,
        listener: Listener,
    ) -> Result<Recorder, EngineError> {
        let writer =
            file.and_then(Writer::start).map_err(|error| EngineError::Record(path.to_owned(), error))?;
        let path = Arc::new(path.to_owned());
        let writer = Arc::new(writer);
        Ok(Recorder { clock, listener, path, inner: Arc::default(), writer, is_detached: false })
    }

    /// A recorder with the same clock, whose events do not enter the file.
    pub(crate) fn detached(&self, listener: Listener) -> Recorder {
        Recorder { listener, inner: Arc::default(), is_detached: true, ..self.clone() }
    }

    /// The run's directory.
    pub(crate) fn dir(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }

    /// The run's clock.
    pub fn clock(&self) -> Clock {
        self.clock
    }

    /// Adds an entry to the history of objects.
    pub(crate) fn record_history(&self, entry: HistoryEntry) {
        self.record(Event::History { entry: Box::new(entry) });
    }

    /// Records an event with the current time. Write errors are reported by [`Recorder::check_written`].
    pub fn record(&self, event: Event) {
        self.record_if(|_| true, event);
    }

    /// Records an event unless the experiment with this number (see [`Recorder::experiment_number`]) has
    /// ended.
    pub(crate) fn record_in(&self, experiment: u64, event: Event) {
        self.record_if(|current| current == experiment, event);
    }

    /// Records a note, which appears in the reports.
    pub fn note(&self, message: impl Into<String>) {
        self.record(Event::Note { message: message.into() });
    }

    /// Records a progress message, which reports omit.
    pub fn progress(&self, message: String) {
        self.progress_of(Activity::Other, message);
    }

    /// Like [`Recorder::progress`], for an activity that commands print or hide.
    pub fn progress_of(&self, about: Activity, message: String) {
        self.record(Event::ClusterProgress { message, about });
    }

    fn record_if(&self, is_current: impl Fn(u64) -> bool, event: Event) {
        let event = without_secrets(event);
        // Hold the lock until the line is queued, so that the file has the events in order.
        let mut inner = lock(&self.inner);
        if !is_current(inner.number) {
            tracing::debug!(?event, "dropping an event that arrived after its experiment finished");
            return;
        }
        let record = Record { at: self.clock.now(), event };
        let can_wait = is_frequent(&record.event);
        if !self.is_detached {
            match inner.lines.write(&record) {
                Ok(line) => self.writer.write(&line, !can_wait),
                Err(error) => tracing::error!(%error, "an event could not be serialised"),
            }
        }
        inner.records.push(record.clone());
        drop(inner);
        (self.listener)(&record);
    }

    /// Flushes all events; fails on a write error.
    pub async fn check_written(&self) -> Result<(), EngineError> {
        let writer = Arc::clone(&self.writer);
        self.with_path(blocking(move || writer.check_written()).await)
    }

    /// Flushes all events every `period`, and calls `written` each time. Returns the first write error.
    pub(crate) async fn wait_for_write_error(&self, period: Duration, written: impl Fn()) -> EngineError {
        loop {
            sleep(period).await;
            if let Err(error) = self.check_written().await {
                return error;
            }
            written();
        }
    }

    /// Waits until all events are on the disk.
    pub async fn sync(&self) -> Result<(), EngineError> {
        let writer = Arc::clone(&self.writer);
        self.with_path(blocking(move || writer.sync()).await)
    }

    fn with_path(&self, outcome: std::io::Result<()>) -> Result<(), EngineError> {
        outcome.map_err(|error| EngineError::Record(self.path.to_path_buf(), error))
    }

    /// Begins an experiment: forgets the events before it.
    pub fn begin_experiment(&self) {
        let mut inner = lock(&self.inner);
        inner.records.clear();
        inner.number += 1;
    }

    /// Identifies the current experiment.
    pub(crate) fn experiment_number(&self) -> u64 {
        lock(&self.inner).number
    }

    /// Returns all records since the last experiment began. Once the experiment has finished, samples are
    /// omitted.
    pub fn experiment(&self) -> Vec<Record> {
        self.experiment_from(0)
    }

    /// Like [`Recorder::experiment`], without the first `skip` records.
    pub fn experiment_from(&self, skip: usize) -> Vec<Record> {
        lock(&self.inner).records.get(skip..).unwrap_or_default().to_vec()
    }

    /// Ends the current experiment: forgets its samples, which are judged by now.
    pub fn end_experiment(&self) {
        let mut inner = lock(&self.inner);
        inner.records.retain(|record| !matches!(record.event, Event::Sample(_)));
        inner.number += 1;
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead, BufReader},
        os::fd::OwnedFd,
        thread,
    };

    use super::*;

    fn note(text: &str) -> Event {
        Event::Note { message: text.into() }
    }

    fn recorder(file: File, path: &str) -> Recorder {
        Recorder::write_to(Ok(file), Path::new(path), Clock::start(), Arc::new(|_| {})).unwrap()
    }

    fn temporary() -> (tempfile::TempDir, PathBuf, Recorder) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("events");
        let recorder = Recorder::create(&path, Clock::start(), Arc::new(|_| {})).unwrap();
        (dir, path, recorder)
    }

    #[test]
    fn a_record_is_never_overwritten() {
        let (_dir, path, _recorder) = temporary();
        assert!(Recorder::create(&path, Clock::start(), Arc::new(|_| {})).is_err());
    }

    /// A disk (especially a network disk) may hang or fail for a while. Neither blocks the harness or loses a
    /// line.
    #[test]
    fn a_file_that_accepts_nothing_for_a_while_gets_everything_later() {
        let check = |is_nonblocking| {
            let (reader, writer) = std::os::unix::net::UnixStream::pair().unwrap();
            writer.set_nonblocking(is_nonblocking).unwrap();
            let recorder = recorder(File::from(OwnedFd::from(writer)), "a socket that nobody reads");
            let began = std::time::Instant::now();
            for _ in 0..800 {
                // Enough random text to overflow a socket's buffer even when compressed.
                let text: String = (0..60).map(|_| format!("{:016x}", rand::random::<u64>())).collect();
                recorder.record(note(&text));
            }
            assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
            assert_eq!(recorder.writer.check_written().is_err(), is_nonblocking);
            let recorded = recorder.experiment().len();
            let reader = BufReader::new(zstd::Decoder::new(reader).unwrap());
            let counting = thread::spawn(move || reader.lines().take(recorded).count());
            assert_eq!(counting.join().unwrap(), recorded);
        };
        thread::scope(|scope| {
            scope.spawn(|| check(false));
            check(true);
        });
    }

    #[tokio::test(start_paused = true)]
    async fn virtual_time_stands_still_while_the_disk_syncs() {
        let (_dir, path, recorder) = temporary();
        let waiting = tokio::spawn(tokio::time::sleep(Duration::from_secs(60)));
        recorder.record(note("one"));
        let before = recorder.clock().now();
        recorder.sync().await.unwrap();
        assert_eq!(recorder.clock().now(), before);
        let text = zstd::decode_all(File::open(path).unwrap()).unwrap();
        assert_eq!(text.lines().count(), 1);
        waiting.abort();
    }

    #[test]
    fn an_event_after_the_end_of_its_experiment_is_not_recorded() {
        let (_dir, _, recorder) = temporary();
        recorder.begin_experiment();
        let first = recorder.experiment_number();
        recorder.record_in(first, note("in time"));
        recorder.end_experiment();
        recorder.record_in(first, note("between"));
        assert_eq!(recorder.experiment().len(), 1);
        recorder.begin_experiment();
        recorder.record_in(first, note("late"));
        assert_eq!(recorder.experiment(), []);
    }

    #[test]
    fn memory_does_not_grow_with_the_number_of_experiments() {
        let (_dir, _, recorder) = temporary();
        let held = (0..200).map(|_| {
            recorder.record(note("between two experiments"));
            recorder.begin_experiment();
            (0..10).for_each(|_| recorder.record(note("in an experiment")));
            recorder.end_experiment();
            lock(&recorder.inner).records.len()
        });
        assert_eq!(held.max(), Some(10));
    }
}
