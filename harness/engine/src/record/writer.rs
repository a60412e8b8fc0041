//! The thread that compresses a run's record and writes it to its file. Callers wait for neither compression
//! nor the disk. If a write fails (for example on a full disk), the data is kept and retried.

use std::{
    fs::File,
    io::{self, Write},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

use recoup_model::time::Span;
use zstd::Encoder;

use crate::sync::lock;

/// Samples and watch events are buffered for at most this long; everything else is written at once. Failed
/// writes are retried after the same time. A shorter period produces more blocks, and a larger file.
pub(crate) const FLUSH_PERIOD: Duration = Duration::from_secs(1);
/// The zstd compression level. Higher levels cost much more memory and save little disk space.
const LEVEL: i32 = 6;
/// A write that makes no progress for this long counts as failed.
const HUNG: Duration = Duration::from_secs(30);
/// How long [`Writer::check_written`] waits.
const WRITE_LIMIT: Duration = Duration::from_secs(1);
/// How long [`Writer::sync`] waits.
const SYNC_LIMIT: Duration = Duration::from_secs(15);
/// How long a dropped writer waits for the last lines.
const END_LIMIT: Duration = Duration::from_secs(1);

/// Passes lines to the writer thread, which exits when this is dropped.
pub(crate) struct Writer(Arc<Shared>);

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    /// Notified of every change in the queue.
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    /// Lines that the thread has not taken yet.
    waiting: Vec<u8>,
    /// Whether any waiting line must be written without waiting for [`FLUSH_PERIOD`].
    urgent: bool,
    /// The number of batches of lines that were queued, and the number that are in the file.
    handed: u64,
    written: u64,
    /// When the current write began to block.
    stuck: Option<Instant>,
    /// The error of the last write, if it failed.
    write_error: Option<Arc<io::Error>>,
    /// The number of syncs requested, and the number completed.
    requested: u64,
    synced: u64,
    closed: bool,
    ended: bool,
}

impl Queue {
    fn is_written(&self) -> bool {
        self.written == self.handed
    }

    /// Fails if the last write failed, or has been blocked for [`HUNG`].
    fn check(&self) -> io::Result<()> {
        match (&self.write_error, self.stuck.map(|since| since.elapsed())) {
            (Some(write_error), _) => Err(io::Error::new(write_error.kind(), Arc::clone(write_error))),
            (None, Some(stuck)) if stuck >= HUNG => Err(hung(stuck)),
            _ => Ok(()),
        }
    }
}

impl Writer {
    pub fn start(file: File) -> io::Result<Writer> {
        let shared = Arc::<Shared>::default();
        let writing = Arc::clone(&shared);
        thread::Builder::new().name("record".into()).spawn(move || writing.run(file))?;
        Ok(Writer(shared))
    }

    /// Queues lines. Lines that are not `urgent` are batched with later ones.
    pub fn write(&self, lines: &[u8], urgent: bool) {
        let mut queue = lock(&self.0.queue);
        let first = queue.waiting.is_empty();
        queue.waiting.extend_from_slice(lines);
        queue.handed += 1;
        queue.urgent |= urgent;
        drop(queue);
        if first || urgent {
            self.0.changed.notify_all();
        }
    }

    /// Flushes everything that was queued so far. Fails if the write fails, or has been blocked for [`HUNG`].
    pub fn check_written(&self) -> io::Result<()> {
        let mut queue = lock(&self.0.queue);
        queue.urgent |= !queue.waiting.is_empty();
        // Do not wait for later lines, which may be held back for batching.
        let mine = queue.handed;
        self.wait_while(queue, WRITE_LIMIT, |queue| queue.written < mine && queue.write_error.is_none()).0
    }

    /// Waits until everything that was queued is on the disk.
    pub fn sync(&self) -> io::Result<()> {
        let mut queue = lock(&self.0.queue);
        queue.requested += 1;
        let mine = queue.requested;
        match self.wait_while(queue, SYNC_LIMIT, |queue| queue.synced < mine) {
            (_, true) => Err(hung(SYNC_LIMIT)),
            (outcome, false) => outcome,
        }
    }

    /// Wakes the writer thread and waits while `condition` holds. Returns any write error, and whether the
    /// wait timed out.
    fn wait_while(
        &self,
        queue: MutexGuard<'_, Queue>,
        limit: Duration,
        condition: impl FnMut(&mut Queue) -> bool,
    ) -> (io::Result<()>, bool) {
        self.0.changed.notify_all();
        let waited = self.0.changed.wait_timeout_while(queue, limit, condition);
        let (queue, waited) = waited.unwrap_or_else(PoisonError::into_inner);
        (queue.check(), waited.timed_out())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let mut queue = lock(&self.0.queue);
        queue.closed = true;
        drop(self.wait_while(queue, END_LIMIT, |queue| !queue.ended));
    }
}

fn hung(waited: Duration) -> io::Error {
    let text = format!("writing to the disk made no progress for {}", Span(waited));
    io::Error::new(io::ErrorKind::TimedOut, text)
}

/// Appends compressed lines to `packed`, flushed so that a reader can decode them all. `ends` completes the
/// zstd frame.
fn pack(
    lines: &[u8],
    frame: &mut Option<Encoder<'static, Vec<u8>>>,
    ends: bool,
    packed: &mut Vec<u8>,
) -> io::Result<()> {
    if !lines.is_empty() {
        if frame.is_none() {
            frame.insert(Encoder::new(Vec::new(), LEVEL)?).include_checksum(true)?;
        }
        if let Some(open) = frame {
            open.write_all(lines)?;
            open.flush()?;
            packed.append(open.get_mut());
        }
    }
    if let Some(open) = frame.take_if(|_| ends) {
        packed.append(&mut open.finish()?);
    }
    Ok(())
}

impl Shared {
    fn run(&self, mut file: File) {
        // Compressed data that is not in the file yet.
        let mut packed = Vec::new();
        let mut frame = None;
        loop {
            let mut queue = self.wait_for_lines(!packed.is_empty());
            let lines = std::mem::take(&mut queue.waiting);
            let handed = queue.handed;
            let closed = queue.closed;
            let sync = (queue.requested > queue.synced).then_some(queue.requested);
            queue.urgent = false;
            drop(queue);
            let mut written = pack(&lines, &mut frame, sync.is_some() || closed, &mut packed)
                .and_then(|()| self.write_out(&mut file, &mut packed));
            if sync.is_some() {
                written = written.and_then(|()| file.sync_data());
            }
            let mut queue = lock(&self.queue);
            if packed.is_empty() {
                queue.written = handed;
            }
            queue.synced = sync.unwrap_or(queue.synced);
            queue.ended = closed && (written.is_err() || queue.is_written());
            queue.write_error = written.err().map(Arc::new);
            self.changed.notify_all();
            if queue.ended {
                return;
            }
        }
    }

    /// Waits until there is work to do. `write_error` means that a failed write must be retried.
    fn wait_for_lines(&self, write_error: bool) -> MutexGuard<'_, Queue> {
        let can_wait = |queue: &mut Queue| {
            queue.requested == queue.synced && !queue.closed && (write_error || !queue.urgent)
        };
        let queue = self.changed.wait_while(lock(&self.queue), |queue| queue.is_written() && can_wait(queue));
        let queue = queue.unwrap_or_else(PoisonError::into_inner);
        // Wait to batch samples, or to delay the retry of a failed write.
        let waited = self.changed.wait_timeout_while(queue, FLUSH_PERIOD, can_wait);
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Writes `packed` to the file, and removes the written bytes from it, so that a retry resumes after a
    /// partial write.
    fn write_out(&self, file: &mut File, packed: &mut Vec<u8>) -> io::Result<()> {
        while !packed.is_empty() {
            lock(&self.queue).stuck.get_or_insert_with(Instant::now);
            match file.write(packed) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    packed.drain(..written);
                    lock(&self.queue).stuck = None;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    /// Later samples are batched, so waiting for them would delay every fault by a second.
    #[test]
    fn a_check_waits_for_earlier_lines_only() {
        let writer = Arc::new(Writer::start(tempfile::tempfile().unwrap()).unwrap());
        let sampling = Arc::clone(&writer);
        let ends = Arc::new(AtomicBool::new(false));
        let ended = Arc::clone(&ends);
        let sampler = thread::spawn(move || {
            while !ended.load(Ordering::Relaxed) {
                sampling.write(b"a sample\n", false);
                thread::sleep(Duration::from_micros(100));
            }
        });
        let began = Instant::now();
        for _ in 0..10 {
            writer.write(b"a fault\n", true);
            writer.check_written().unwrap();
        }
        let took = began.elapsed();
        ends.store(true, Ordering::Relaxed);
        sampler.join().unwrap();
        assert!(took < WRITE_LIMIT * 5, "{took:?}");
    }
}
