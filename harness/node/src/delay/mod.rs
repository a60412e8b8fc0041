//! The `delay` command, which holds packets in a netfilter queue (`NFQUEUE`) and releases each one when it is
//! due.
//!
//! It fails open: if the process exits or the queue is full, packets pass without delay. See `--queue-bypass`
//! in <https://man7.org/linux/man-pages/man8/iptables-extensions.8.html>.

mod netlink;
mod schedule;
mod statistics;

use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Read as _, Write as _},
    path::PathBuf,
    time::{Duration, Instant},
};

use recoup_action::{impairment::SlowRule, time::Span};
use serde::{Deserialize, Serialize};

use crate::{process::this_process, sys};
use netlink::Message;
use schedule::{Decision, MAX_WAITING, Schedule};
pub use statistics::Statistics;

/// The queue numbers that recoup uses. Each process binds the first free queue.
const QUEUES: std::ops::Range<u16> = 29_000..29_032;
/// The interval at which the statistics are written.
const REPORT: Duration = Duration::from_millis(200);
/// The maximum number of messages to read before releasing the packets that are due.
const BATCH: usize = 64;
/// The size of the read buffer. A message contains one byte of the packet and about 100 bytes of metadata.
const BUFFER: usize = 4096;

/// The settings of `delay`. There are deliberately no defaults.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DelaySettings {
    /// How packets are delayed and lost. The packet filter applies the rule's peers and ports.
    pub rule: SlowRule,
    pub life: Span,
    pub seed: u64,
    /// The file for [`Statistics`]. The process exits if the file's directory is removed.
    pub stats: PathBuf,
}

/// Delays packets until `settings.life` has elapsed, SIGTERM arrives, or the statistics directory is removed.
pub fn run(settings: DelaySettings) -> io::Result<()> {
    sys::catch_termination();
    let socket = sys::open_queue_socket()?;
    let number = bind_queue(&socket)?;
    sys::raise_priority();
    let mut queue = Queue {
        socket,
        schedule: Schedule::new(settings.rule, settings.seed),
        counters: statistics::Counters::default(),
        statistics: Statistics { process: this_process(), queue: number, slowed: Default::default() },
        stats: settings.stats,
        waiting: VecDeque::new(),
        verdicts: Vec::new(),
        began: Instant::now(),
    };
    queue.report()?;
    let delayed = queue.delay(settings.life.0);
    // Release the queued packets even after an error, so that none is lost.
    let released = queue.release_all();
    // Fails if the folder was removed.
    let _ = queue.report();
    delayed.and(released)
}

/// Binds the first free queue, and returns its number.
fn bind_queue(mut socket: &File) -> io::Result<u16> {
    let max_waiting = u32::try_from(MAX_WAITING * 2).unwrap_or(u32::MAX);
    let mut buffer = [0; BUFFER];
    for number in QUEUES {
        socket.write_all(&netlink::bind_request(number, max_waiting))?;
        let code = loop {
            // The kernel queues its acknowledgement before the write returns.
            let length = socket.read(&mut buffer)?;
            if let Some(Message::Response(code)) = netlink::decode(&buffer[..length]).first() {
                break *code;
            }
        };
        match code {
            0 => return Ok(number),
            // EPERM or EBUSY: another socket has bound the queue.
            1 | 16 => {}
            _ => return Err(io::Error::from_raw_os_error(code)),
        }
    }
    Err(io::Error::other("all netfilter queues are in use, or the agent is not running as root"))
}

/// A packet that is held until it is due.
struct WaitingPacket {
    id: u32,
    arrived: Duration,
    due: Duration,
}

struct Queue {
    socket: File,
    schedule: Schedule,
    counters: statistics::Counters,
    statistics: Statistics,
    stats: PathBuf,
    /// The held packets, which are released in order of arrival.
    waiting: VecDeque<WaitingPacket>,
    /// Encoded verdicts that have not been sent to the kernel yet.
    verdicts: Vec<u8>,
    began: Instant,
}

impl Queue {
    fn delay(&mut self, life: Duration) -> io::Result<()> {
        let mut next_report = REPORT;
        while !sys::is_terminated() {
            self.read_packets(false)?;
            let now = self.began.elapsed();
            self.release_due(now)?;
            if now >= life {
                break;
            }
            if now >= next_report {
                next_report = now + REPORT;
                if self.report().is_err() {
                    break;
                }
            }
            let next_packet = self.waiting.front().map_or(next_report, |first| first.due);
            let left = next_packet.min(next_report).min(life).saturating_sub(self.began.elapsed());
            if !left.is_zero() {
                sys::wait_readable(&self.socket, left)?;
            }
        }
        Ok(())
    }

    fn report(&mut self) -> io::Result<()> {
        self.statistics.slowed = self.counters.summarise();
        self.statistics.write(&self.stats)
    }

    fn add_verdict(&mut self, id: u32, accept: bool) {
        self.verdicts.extend(netlink::verdict(self.statistics.queue, id, accept));
    }

    /// Reads one batch of packets, and returns `true` if there may be more. If `release` is set, they are due
    /// immediately.
    fn read_packets(&mut self, release: bool) -> io::Result<bool> {
        let mut buffer = [0; BUFFER];
        for _ in 0..BATCH {
            let length = match self.socket.read(&mut buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                length => length?,
            };
            let now = self.began.elapsed();
            for message in netlink::decode(&buffer[..length]) {
                // Ignore errors. They refer to packets that are already gone, for example because the device
                // was removed.
                let Message::Packet { id, length } = message else { continue };
                let decision = match release {
                    true => Decision::PassAt(now),
                    false => self.schedule.arrive(now, length, self.waiting.len()),
                };
                match decision {
                    Decision::Drop => {
                        self.counters.lost += 1;
                        self.add_verdict(id, false);
                    }
                    Decision::PassNow => {
                        self.counters.overflowed += 1;
                        self.add_verdict(id, true);
                    }
                    Decision::PassAt(due) => self.waiting.push_back(WaitingPacket { id, arrived: now, due }),
                }
            }
        }
        Ok(true)
    }

    /// Releases all packets that are due by `now`.
    fn release_due(&mut self, now: Duration) -> io::Result<()> {
        while let Some(packet) = self.waiting.pop_front_if(|first| first.due <= now) {
            self.add_verdict(packet.id, true);
            self.counters.add_delayed(self.began.elapsed().saturating_sub(packet.arrived));
        }
        if !self.verdicts.is_empty() {
            self.socket.write_all(&self.verdicts)?;
            self.verdicts.clear();
        }
        Ok(())
    }

    /// Releases all packets, including unread ones: the kernel drops what is left in a queue when it is closed.
    fn release_all(&mut self) -> io::Result<()> {
        while self.read_packets(true)? {
            self.release_due(Duration::MAX)?;
        }
        self.release_due(Duration::MAX)
    }
}
