//! `accuracy`: measures every type of outage at every probe period, on an idle and a busy host. Reports a
//! table, the raw measurements, and whether the goals were met.

use std::time::Duration;

use anyhow::{Result, bail};
use recoup_clusters::kind::processors::total;
use recoup_model::{record::processors::Processors, time::Span};

use super::{
    args,
    cell::groups,
    freeze,
    load::burners,
    machine::HostInfo,
    measure::measure,
    rows::{Rows, add, cpu_state},
    table::Report,
};

/// The share of each core that busy loops use when a cluster is measured. The kernel gives all containers of a kind
/// cluster together the CPU share of one thread, so continuous busy loops would starve the cluster.
const CORE_SHARE_WITH_CLUSTER: f64 = 0.75;

/// Runs the measurements, writes the table, and checks the accuracy goals.
///
/// # Errors
/// If a measurement fails or a goal is missed. The results so far are written first.
pub fn run(args: &args::Accuracy) -> Result<()> {
    let mut report = Report::new(HostInfo::read(), args.seed);
    let measured = measure_all(args, &mut report);
    if measured.is_ok() || !report.rows.is_empty() {
        report.write(&args.out)?;
    }
    measured?;
    let missed_goals = report.missed_goals();
    if missed_goals.is_empty() {
        eprintln!("all accuracy goals were met");
        return Ok(());
    }
    for goal in &missed_goals {
        eprintln!("{goal}");
    }
    bail!("{} goal(s) missed", missed_goals.len())
}

/// Measures each selected CPU state (idle, busy) in turn.
fn measure_all(args: &args::Accuracy, report: &mut Report) -> Result<()> {
    let loads: &[bool] = match (args.busy, args.idle) {
        (true, _) => &[true],
        (_, true) => &[false],
        _ => &[false, true],
    };
    for busy in loads {
        let before = total();
        for Span(period) in &args.periods {
            if !args.only_cluster {
                measure_local(args, *period, *busy, &mut report.rows)?;
            }
        }
        if let Some(name) = &args.cluster {
            let _burners = busy.then(|| burners(CORE_SHARE_WITH_CLUSTER));
            report.clusters.push(freeze::run(name, args, *busy, &mut report.rows)?);
        }
        report.loads.push((*busy, share(before, total())));
    }
    Ok(())
}

/// Measures the local test servers at one period and CPU state.
fn measure_local(args: &args::Accuracy, period: Duration, busy: bool, rows: &mut Rows) -> Result<()> {
    let groups = groups(period, args.outages, args.rate, args.seed);
    for (n, group) in (1..).zip(&groups) {
        let period = Span(period);
        let of = groups.len();
        eprintln!("period {period}, {}, part {n} of {of}: {} targets", cpu_state(busy), group.len());
        let _burners = busy.then(|| burners(1.0));
        for one in measure(group, period.0)? {
            add(rows, period.0, busy, &one);
        }
    }
    Ok(())
}

/// The share of total CPU time that all processes used between two readings.
fn share(before: Option<Processors>, after: Option<Processors>) -> Option<f64> {
    let used = |all: &Processors| all.busy_ms + all.stolen_ms;
    let before = before?;
    let after = after?;
    let busy = used(&after) - used(&before);
    let idle = after.idle_ms - before.idle_ms;
    #[expect(clippy::cast_precision_loss, reason = "milliseconds since boot fit 52 bits")]
    let share = busy as f64 / (busy + idle).max(1) as f64;
    Some(share)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::{rows::Measurements, script::Mode};

    /// A long period: the host may stall for a period or more, and the bounds must still contain the true times.
    const PERIOD: Duration = Duration::from_millis(50);

    fn quick(seed: u64) -> Rows {
        let mut rows = Rows::new();
        for group in groups(PERIOD, 8, 200, seed) {
            for one in measure(&group, PERIOD).unwrap_or_else(|error| panic!("{error:#}")) {
                add(&mut rows, PERIOD, false, &one);
            }
        }
        rows
    }

    #[test]
    #[ignore = "needs a host without CPU contention"]
    fn known_outages_are_detected_within_their_bounds() {
        for seed in 1..=5 {
            let rows = quick(seed);
            assert_eq!(rows.len(), 2 * 2 * Mode::OWN.len(), "{:?}", rows.keys());
            let delay = rows.values().map(|f| f.stalled.max(f.latest)).fold(0.0, f64::max);
            // A stalled observer reports attempts as lost.
            let losses = |f: &Measurements| f.lost > 0 && delay < 5.0;
            let wrong: Vec<String> = rows
                .iter()
                .filter(|(_, f)| f.score.missed + f.score.merged + f.score.outside > 0 || losses(f))
                .map(|(key, f)| format!("{key:?}: {:?}, {} lost", f.score.missed_goals(PERIOD), f.lost))
                .collect();
            if wrong.is_empty() {
                return;
            }
            // A stalled sender pod sees false outages, so such a run is inconclusive.
            let disturbed = delay > PERIOD.as_secs_f64() * 1e3 / 4.0;
            assert!(disturbed, "{}", wrong.join("\n"));
            eprintln!("seed {seed} is inconclusive: the host stalled for {delay:.0} ms");
        }
        panic!("the host stalled in every attempt; run this test on an idle host");
    }
}
