//! Splits targets into groups that are small enough to be probed without delays.

use std::time::Duration;

use recoup_model::{cluster::observation::Conn, probes::Rate, time::Span};

use super::script::{Mode, seeds};

/// The timeout of an attempt, in periods. Matches the default probes (1 s at 100 ms).
const TIMEOUT: u32 = 10;
/// The response delay of [`Mode::Late`], in periods.
const LATE: u32 = 3;
/// Both connection types are probed on every target, each by its own stream.
pub const CONNS: [Conn; 2] = [Conn::New, Conn::Reused];

/// The configuration of one target.
#[derive(Clone, Copy, Debug)]
pub struct TargetConfig {
    /// How the target fails.
    pub mode: Mode,
    /// TLS rather than plain HTTP.
    pub tls: bool,
    /// The number of outages.
    pub outages: usize,
    /// The seed of the target's outage script.
    pub seed: u64,
}

/// The probe settings for a period. A response slower than one period counts as an outage, so every hang longer than
/// two periods is detected.
pub fn rate(period: Duration) -> Rate {
    Rate { period: Span(period), timeout: Span(period * TIMEOUT), slow: Some(Span(period)) }
}

/// The response delay in [`Mode::Late`].
pub fn late(period: Duration) -> Duration {
    period * LATE
}

/// Groups of targets that are measured one after another. Each mode gets `outages` outages in total, half of them over
/// TLS. A group needs at most `limit` probes a second, but has at least one target.
pub fn groups(period: Duration, outages: usize, limit: u32, seed: u64) -> Vec<Vec<TargetConfig>> {
    let mut seeds = seeds(seed ^ u64::try_from(period.as_micros()).unwrap_or_default());
    let each = CONNS.len() as f64 / period.as_secs_f64();
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a small positive number")]
    let at_once = ((f64::from(limit) / each) as usize).max(1);
    // Equally many targets with and without TLS, each with at least one outage.
    let pairs = (at_once / (2 * Mode::OWN.len())).clamp(1, outages.div_ceil(8).max(1));
    let both = [false, true].repeat(pairs);
    let cells = Mode::OWN.into_iter().flat_map(|mode| both.iter().map(move |tls| (mode, *tls)));
    let outages = outages.div_ceil(both.len());
    let cells: Vec<TargetConfig> = cells
        .map(|(mode, tls)| TargetConfig { mode, tls, outages, seed: seeds.next().unwrap_or_default() })
        .collect();
    cells.chunks(at_once).map(<[TargetConfig]>::to_vec).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mode_gets_its_outages_within_the_rate() {
        let cases =
            [(10, 1000, 5), (20, 1000, 10), (100, 1000, 50), (10, 400, 2), (20, 400, 4), (10, 100, 1)];
        for (period, limit, most) in cases {
            let groups = groups(Duration::from_millis(period), 1000, limit, 1);
            for mode in Mode::OWN {
                let of = |tls: bool| -> usize {
                    let all = groups.iter().flatten().filter(|c| c.mode == mode && c.tls == tls);
                    all.map(|cell| cell.outages).sum()
                };
                assert_eq!((of(false), of(true)), (500, 500), "{mode} at {period} ms");
            }
            assert!(groups.iter().all(|group| group.len() <= most), "{period} ms");
        }
    }
}
