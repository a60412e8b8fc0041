//! Generates outage scripts from a seed. The measurement error depends on where an outage starts and ends between two
//! probes. With random phases, a mean accurate to 1 % of a period would need 10,000 outages, so both phases are spread
//! evenly instead.

use std::{fmt, time::Duration};

use rand::{Rng as _, RngExt as _, SeedableRng as _, rngs::StdRng};
use serde::Serialize;
use tokio::time::Instant;

/// How a target is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// The server closes its listener and its connections.
    Refuse,
    /// Connections are accepted and then reset.
    Reset,
    /// Connections and requests wait until the outage ends.
    Hang,
    /// Each response is delayed by three periods.
    Late,
    /// Like `refuse`, with short uptimes between outages.
    Flap,
    /// The process is stopped (SIGSTOP) and continued.
    Freeze,
}

impl Mode {
    /// The modes that local test servers support.
    pub const OWN: [Mode; 5] = [Mode::Refuse, Mode::Reset, Mode::Hang, Mode::Late, Mode::Flap];
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Mode::Refuse => "refuse",
            Mode::Reset => "reset",
            Mode::Hang => "hang",
            Mode::Late => "late",
            Mode::Flap => "flap",
            Mode::Freeze => "freeze",
        })
    }
}

/// An uptime and the outage that follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutageCycle {
    /// The uptime before the outage.
    pub up: Duration,
    /// The length of the outage.
    pub down: Duration,
}

/// The shortest outage, in periods. Outages longer than two periods must always be detected.
const SHORTEST: f64 = 2.2;
/// The upper limit for most outages, in periods.
const USUAL: f64 = 6.0;
/// The upper limit for one outage in ten. It exceeds the timeout of an attempt (see `cell`).
const LONGEST: f64 = 13.0;
/// The minimum length of an uptime or outage, in periods, even if it starts late.
const LEAST: f64 = 2.1;
/// The uptime between outages, in periods.
const BETWEEN: (f64, f64) = (2.6, 5.0);
/// The uptime within a burst of flaps: long enough for at least one attempt to start and finish.
const FLAP: (f64, f64) = (2.2, 3.3);
/// The number of outages in a burst.
const BURST: usize = 3;

/// Multiples of these, modulo one, fill a square evenly, however many are taken (the inverse of the plastic number, and
/// its square: Roberts' R2 sequence).
const EVENLY: [f64; 2] = [0.754_877_666_246_692_7, 0.569_840_290_998_053_2];

/// Generates `count` outages for a target that is probed every `period`.
pub fn script(mode: Mode, period: Duration, count: usize, seed: u64) -> Vec<OutageCycle> {
    let mut rng = StdRng::seed_from_u64(seed);
    // The time since the start, in periods. Its fractional part is the phase between two probes.
    let mut at = 0.0_f64;
    let mut places: [f64; 2] = [rng.random_range(0.0..1.0), rng.random_range(0.0..1.0)];
    (0..count)
        .map(|n| {
            for (place, step) in places.iter_mut().zip(EVENLY) {
                *place = (*place + step).fract();
            }
            // Pick a random length, then extend it to the required phase.
            let mut until = |(low, high): (f64, f64), place: f64| {
                let least = rng.random_range(low..high - 1.0);
                let length = least + (place - at - least).rem_euclid(1.0);
                at += length;
                period.mul_f64(length)
            };
            let long = n % 10 == 9;
            let down = if long { (USUAL, LONGEST) } else { (SHORTEST, USUAL) };
            let flaps = mode == Mode::Flap && n % BURST != 0;
            let up = until(if flaps { FLAP } else { BETWEEN }, places[0]);
            OutageCycle { up, down: until(down, places[1]) }
        })
        .collect()
}

/// The planned end of an uptime or outage, postponed by whole periods if a late start would make it too short. This
/// preserves its phase.
pub fn end(planned: Instant, began: Instant, period: Duration) -> Instant {
    let late = (began + period.mul_f64(LEAST)).saturating_duration_since(planned);
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a few periods")]
    let periods = (late.as_secs_f64() / period.as_secs_f64()).ceil() as u32;
    planned + period * periods
}

/// An endless sequence of seeds for targets.
pub fn seeds(seed: u64) -> impl Iterator<Item = u64> {
    let mut rng = StdRng::seed_from_u64(seed);
    std::iter::repeat_with(move || rng.next_u64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outages_begin_and_end_everywhere_between_two_probes() {
        for mode in [Mode::Freeze, Mode::Flap] {
            let mut counts = [[0; 5]; 5];
            let mut at = 0.0;
            for OutageCycle { up, down } in script(mode, Duration::from_millis(100), 1000, 7) {
                let start: f64 = at + up.as_secs_f64() * 10.0;
                at = start + down.as_secs_f64() * 10.0;
                #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "0 to 4")]
                let fifth = |at: f64| (at.fract() * 5.0) as usize;
                counts[fifth(start)][fifth(at)] += 1;
            }
            // With random phases, each bin would have 40 ± 6.
            assert!(counts.iter().flatten().all(|count| (37..=43).contains(count)), "{counts:?}");
        }
    }

    #[test]
    fn a_late_start_postpones_the_end_by_whole_periods() {
        let period = Duration::from_millis(10);
        let began = Instant::now();
        let planned = began + Duration::from_millis(22);
        assert_eq!(end(planned, began, period), planned);
        assert_eq!(end(planned, began + Duration::from_millis(1), period), planned);
        let late = end(planned, began + Duration::from_millis(13), period);
        assert_eq!(late, planned + 2 * period);
    }

    #[test]
    fn a_seed_gives_the_same_outages_again_and_all_are_longer_than_two_periods() {
        let period = Duration::from_millis(20);
        let one = script(Mode::Flap, period, 500, 7);
        assert_eq!(one, script(Mode::Flap, period, 500, 7));
        assert_ne!(one, script(Mode::Flap, period, 500, 8));
        assert!(one.iter().all(|cycle| cycle.down > 2 * period && cycle.up > 2 * period));
        assert!(one.iter().any(|cycle| cycle.down > 10 * period), "some outlast the attempts' deadline");
    }
}
