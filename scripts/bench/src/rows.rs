//! The accuracy measurements, grouped by table row.

use std::{collections::BTreeMap, time::Duration};

use recoup_judge::analysis::outage::outages;
use recoup_model::cluster::observation::Conn;

use super::{
    explain::explain,
    heartbeat::worst,
    measure::{Measured, lateness, lost},
    score::{Score, score},
    script::Mode,
};

/// Identifies a table row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// Measured with a busy loop on each core.
    pub busy: bool,
    /// The probes' period.
    pub period: Duration,
    /// How the target was down.
    pub mode: Mode,
    /// Whether each request uses a new connection.
    pub new: bool,
    /// Whether the target uses TLS.
    pub tls: bool,
}

impl Key {
    /// Measured on a real API server.
    pub fn frozen(&self) -> bool {
        self.mode == Mode::Freeze
    }
}

/// The measurements of one row.
#[derive(Clone, Debug, Default)]
pub struct Measurements {
    /// The comparison with the ground truth.
    pub score: Score,
    /// The total number of attempts.
    pub attempts: usize,
    /// Attempts without a result because the observer failed or stalled.
    pub lost: usize,
    /// Worst delay of an attempt behind its schedule, in milliseconds.
    pub latest: f64,
    /// Longest scheduler stall or unrelated server slowdown, in milliseconds.
    pub stalled: f64,
}

/// All rows.
pub type Rows = BTreeMap<Key, Measurements>;

/// Adds what one stream measured to its row.
pub fn add(rows: &mut Rows, period: Duration, busy: bool, one: &Measured) {
    let key = Key { busy, period, mode: one.cell.mode, new: one.conn == Conn::New, tls: one.cell.tls };
    let measurements = rows.entry(key).or_default();
    let found = score(&one.truths, &outages(&one.attempts), 2 * period, &one.stalls);
    for (truth, outage) in &found.odd {
        let seen = explain(truth, outage.as_ref(), &one.attempts, &one.stalls, period);
        eprintln!("{key:?}: {seen}");
    }
    measurements.score.add(&found);
    measurements.attempts += one.attempts.len();
    measurements.lost += lost(&one.attempts);
    measurements.latest = measurements.latest.max(lateness(&one.attempts).1);
    measurements.stalled = measurements.stalled.max(worst(&one.stalls));
}

/// The name of the CPU state in reports.
pub fn cpu_state(busy: bool) -> &'static str {
    if busy { "busy" } else { "idle" }
}
