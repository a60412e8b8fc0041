//! Calculates when to release a packet, as a pure function of its arrival time and the earlier packets.

use std::time::Duration;

use recoup_action::{impairment::SlowRule, random::SplitMix64};

/// The maximum number of held packets: twice what 1,000 packets per second need at a delay of 10 s. With
/// more, the agent itself would become the bottleneck.
pub const MAX_WAITING: usize = 20_000;

/// What happens to a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    Drop,
    /// Release the packet immediately, because the queue is full.
    PassNow,
    /// Release the packet at this time.
    PassAt(Duration),
}

/// The schedule of one queue. Times count from the start of the queue.
///
/// Packets are never reordered, like the packets of one connection on a real link. With jitter, packets in
/// quick succession are therefore delayed by more than `delay` on average, up to `delay + jitter`.
#[derive(Debug)]
pub struct Schedule {
    rule: SlowRule,
    random: SplitMix64,
    /// The release time of the last packet, after which the simulated link is free.
    free_at: Duration,
}

impl Schedule {
    pub fn new(rule: SlowRule, seed: u64) -> Schedule {
        Schedule { rule, random: SplitMix64(seed), free_at: Duration::ZERO }
    }

    /// Schedules or drops a packet of size `bytes` that arrives at `now`, with `waiting` packets in the
    /// queue.
    pub fn arrive(&mut self, now: Duration, bytes: u32, waiting: usize) -> Decision {
        if self.random.draw() % 1_000_000 < u64::from(self.rule.loss.0) {
            return Decision::Drop;
        }
        if waiting >= MAX_WAITING {
            return Decision::PassNow;
        }
        let delay = self.rule.delay.0;
        let jitter = self.rule.jitter.0;
        let width = u64::try_from(jitter.as_micros()).unwrap_or(u64::MAX / 4) * 2;
        let shift = Duration::from_micros(self.random.draw() % (width + 1));
        let mut due = (now + delay + shift).saturating_sub(jitter).max(self.free_at);
        if let Some(bandwidth) = self.rule.bandwidth {
            let nanos = u128::from(bytes) * 8 * 1_000_000_000 / u128::from(bandwidth.0.max(1));
            due += Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
        }
        self.free_at = due;
        Decision::PassAt(due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn schedule(jitter: &str, loss: &str, bandwidth: Option<&str>) -> Schedule {
        let rule = serde_json::json!({
            "tag": "", "peers": [], "ports": [], "delay": "50ms", "jitter": jitter, "loss": loss, "bandwidth": bandwidth,
        });
        Schedule::new(serde_json::from_value(rule).unwrap(), 7)
    }

    /// Returns the delays of 1,250-byte packets that arrive every `interval`, excluding dropped packets.
    fn delayed_times(mut schedule: Schedule, interval: Duration, count: u32) -> Vec<Duration> {
        let mut last = Duration::ZERO;
        let mut times = Vec::new();
        for now in (0..count).map(|number| interval * number) {
            if let Decision::PassAt(due) = schedule.arrive(now, 1250, 0) {
                assert!(due >= last, "packets keep their order");
                last = due;
                times.push(due.checked_sub(now).expect("no packet passes before it arrives"));
            }
        }
        times
    }

    #[test]
    fn jitter_covers_its_range_and_is_determined_by_the_seed() {
        // At this interval no packet waits for its predecessor.
        let times = delayed_times(schedule("10ms", "0%", None), ms(100), 2000);
        let min = *times.iter().min().unwrap();
        let max = *times.iter().max().unwrap();
        assert!(min >= ms(40) && min < ms(41) && max > ms(59) && max <= ms(60), "{min:?} {max:?}");
        assert_eq!(times, delayed_times(schedule("10ms", "0%", None), ms(100), 2000));
        let close = delayed_times(schedule("50ms", "0%", None), ms(1), 2000);
        assert!(close.iter().all(|delayed| *delayed <= ms(100)));
    }

    #[test]
    fn the_share_of_dropped_packets_matches_the_rule() {
        for (loss, min, max) in [("0%", 0, 0), ("1%", 800, 1200), ("100%", 100_000, 100_000)] {
            let lost = 100_000 - delayed_times(schedule("0s", loss, None), ms(1), 100_000).len();
            assert!((min..=max).contains(&lost), "{loss}: {lost} of 100000");
        }
    }

    #[test]
    fn a_bandwidth_lets_packets_pass_one_after_the_other() {
        // 1250 bytes take 10 ms.
        let schedule = || schedule("0s", "0%", Some("1Mbit"));
        let times = delayed_times(schedule(), ms(5), 100);
        assert_eq!((times[0], times[1], times[99]), (ms(60), ms(65), ms(60 + 99 * 5)));
        assert!(delayed_times(schedule(), ms(20), 100).iter().all(|delayed| *delayed == ms(60)));
    }

    #[test]
    fn packets_pass_at_once_when_too_many_wait() {
        let mut schedule = schedule("0s", "0%", None);
        assert_eq!(schedule.arrive(ms(1), 100, MAX_WAITING), Decision::PassNow);
        assert_eq!(schedule.arrive(ms(1), 100, MAX_WAITING - 1), Decision::PassAt(ms(51)));
    }
}
