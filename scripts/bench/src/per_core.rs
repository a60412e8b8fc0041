//! Runs a function in a loop, on one thread per core.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
};

use super::machine::cores;

/// One thread per core. The threads stop on drop.
pub struct PerCore {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl PerCore {
    /// Starts the threads. Each calls `begin` with its core number, then calls the returned function in a loop.
    pub fn start<W: FnMut()>(begin: impl Fn(u32) -> W + Clone + Send + 'static) -> PerCore {
        let stop = Arc::new(AtomicBool::new(false));
        let threads = (0..cores()).map(|core| {
            let stop = Arc::clone(&stop);
            let begin = begin.clone();
            thread::spawn(move || {
                let mut work = begin(core);
                while !stop.load(Ordering::Relaxed) {
                    work();
                }
            })
        });
        let threads = threads.collect();
        PerCore { stop, threads }
    }
}

impl Drop for PerCore {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}
