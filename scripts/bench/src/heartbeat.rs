//! Detects scheduler stalls, during which the state of the servers is unknown.

use std::{
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

use recoup_engine::recorder::Clock;
use recoup_model::time::Offset;

use super::per_core::PerCore;

/// Time between checks. A stall may be underestimated by this much.
const BEAT: Duration = Duration::from_millis(1);
/// Shorter delays are normal timer and scheduling jitter.
const USUAL: Duration = Duration::from_millis(2);

/// An interval in which a sleeping thread was overdue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// When the thread should have woken.
    pub from: Offset,
    /// When the thread actually woke.
    pub to: Offset,
}

/// Threads, one on each core, that sleep and notice when they are not woken in time.
pub struct Heartbeat {
    stalls: Arc<Mutex<Vec<Stall>>>,
    threads: PerCore,
}

impl Heartbeat {
    /// Starts the threads.
    pub fn start(clock: Clock) -> Heartbeat {
        let stalls = Arc::<Mutex<Vec<Stall>>>::default();
        let noted = Arc::clone(&stalls);
        let threads = PerCore::start(move |core| {
            pin_to_core(core);
            let noted = Arc::clone(&noted);
            move || {
                let due = Instant::now() + BEAT;
                let from = clock.now().plus(BEAT);
                thread::sleep(BEAT);
                if due.elapsed() > USUAL {
                    let stall = Stall { from, to: clock.now() };
                    noted.lock().unwrap_or_else(PoisonError::into_inner).push(stall);
                }
            }
        });
        Heartbeat { stalls, threads }
    }

    /// Stops the threads and returns all their stalls.
    pub fn stop(self) -> Arc<[Stall]> {
        drop(self.threads);
        self.stalls.lock().unwrap_or_else(PoisonError::into_inner).as_slice().into()
    }
}

/// Pins the calling thread to a core if possible, because a hypervisor stalls cores individually.
#[cfg(target_os = "linux")]
fn pin_to_core(core: u32) {
    use rustix::thread::{CpuSet, sched_setaffinity};
    let mut only = CpuSet::new();
    only.set(usize::try_from(core).unwrap_or_default());
    let _ = sched_setaffinity(None, &only);
}

#[cfg(not(target_os = "linux"))]
fn pin_to_core(_core: u32) {}

/// The longest stall, in milliseconds.
pub fn worst(stalls: &[Stall]) -> f64 {
    let longest = stalls.iter().map(|stall| stall.to.since(stall.from)).max();
    longest.unwrap_or_default().as_secs_f64() * 1e3
}
