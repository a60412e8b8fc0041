//! Counters of a queue, and a histogram of how long packets were delayed.

use std::{collections::BTreeMap, fs, io, path::Path, time::Duration};

use recoup_action::{action::ProcessId, impairment::Slowed, time::Span};
use serde::{Deserialize, Serialize};

/// The contents of the statistics file that the `delay` process writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statistics {
    #[serde(rename = "holder")]
    pub process: ProcessId,
    pub queue: u16,
    pub slowed: Slowed,
}

impl Statistics {
    /// Replaces the file atomically. The file is not synced to disk, because it is written several times per
    /// second.
    ///
    /// # Errors
    /// If the file cannot be written, for example because its folder is gone.
    pub fn write(&self, file: &Path) -> io::Result<()> {
        let new = file.with_extension("new");
        fs::write(&new, serde_json::to_vec(self)?)?;
        fs::rename(&new, file)
    }
}

#[derive(Debug, Default)]
pub struct Counters {
    pub lost: u64,
    pub overflowed: u64,
    /// Packet counts by delay in microseconds. [`round_up`] defines the buckets.
    delayed: BTreeMap<u64, u64>,
}

impl Counters {
    pub fn add_delayed(&mut self, time: Duration) {
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        *self.delayed.entry(round_up(micros)).or_default() += 1;
    }

    pub fn summarise(&self) -> Slowed {
        let packets: u64 = self.delayed.values().sum();
        let percentile = |percent: u64| {
            let rank = (packets * percent).div_ceil(100);
            let mut seen = 0;
            let found = self.delayed.iter().find(|(_, count)| {
                seen += **count;
                seen >= rank
            });
            Span(Duration::from_micros(found.map_or(0, |(micros, _)| *micros)))
        };
        Slowed {
            packets,
            lost: self.lost,
            overflowed: self.overflowed,
            p50: percentile(50),
            p99: percentile(99),
        }
    }
}

/// Rounds up to one of 256 steps per power of two: the error is at most 0.4 %.
fn round_up(micros: u64) -> u64 {
    let rounded_bits = (u64::BITS - micros.leading_zeros()).saturating_sub(9);
    micros | ((1 << rounded_bits) - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounding_up_is_accurate() {
        for micros in (0..2000).chain((1..60).map(|power| 1 << power)).chain([50_199, 200_000_000]) {
            let rounded = round_up(micros);
            assert!(rounded >= micros && rounded - micros <= micros / 256, "{micros}: {rounded}");
        }
    }

    #[test]
    fn percentiles_are_those_of_the_delayed_packets() {
        let mut counters = Counters::default();
        assert_eq!(counters.summarise(), Slowed::default());
        (1..=100).for_each(|millis| counters.add_delayed(Duration::from_millis(millis)));
        counters.lost = 3;
        let slowed = counters.summarise();
        assert_eq!((slowed.packets, slowed.lost), (100, 3));
        let is_near = |span: Span, micros: u128| span.0.as_micros().abs_diff(micros) <= micros / 250;
        assert!(is_near(slowed.p50, 50_000) && is_near(slowed.p99, 99_000), "{slowed:?}");
    }
}
