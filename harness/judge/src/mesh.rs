//! `mesh`: which connections between nodes change during the fault.

use recoup_model::{
    cluster::observation::Observation,
    faults::Target,
    quantity::Factor,
    result::{Verdict, WindowResult},
    suite::{MeshChange, Pattern, Window},
};

use super::{
    outcome::{Judged, fail, pass, undecided},
    slowdown::{compare, describe},
};
use crate::{
    analysis::{
        attempt::{AttemptStatus, during},
        timeline::Timeline,
        windows::{response_times, windows},
    },
    error::MissingData,
    host::Failure,
};

/// A connection counts as changed if its median response time grows by this factor over the baseline.
/// [`compare`] describes the required confidence.
const SLOWER: Factor = Factor(300);
/// The minimum number of failed requests that counts. A single lost packet can explain fewer failures.
pub(crate) const FAILURES: u64 = 3;

pub(crate) fn mesh(timeline: &Timeline, expect: MeshChange) -> Judged {
    match expect {
        MeshChange::OnlyZones => zones_are_cut(timeline),
        MeshChange::OnlyTarget => others_are_unchanged(timeline, &timeline.targets()),
        MeshChange::Unchanged => others_are_unchanged(timeline, &[]),
    }
}

/// Compares each connection with the baseline, except those of nodes that may change.
fn others_are_unchanged(timeline: &Timeline, may_change: &[String]) -> Judged {
    let windows = windows(timeline);
    let span = |expected: Window| windows.iter().find(|span| span.part == expected);
    let (before, later) = span(Window::Before)
        .zip(span(Window::During))
        .ok_or(MissingData::EmptyWindow { window: "during" })?;
    let failure = Failure::timeout((later.from, later.to));
    let mut count = 0;
    let mut changed = Vec::new();
    let mut few = Vec::new();
    for series in &timeline.series {
        let (Observation::Mesh { from, to } | Observation::PodMesh { from, to }) = &series.stream.observation
        else {
            continue;
        };
        if may_change.contains(from) || may_change.contains(to) {
            continue;
        }
        let before = response_times(series, before);
        let later = response_times(series, later);
        let name = &series.stream.name;
        let (base, found) = match (before.percent(50), later.percent(50)) {
            (Some(base), Some(found)) => (base, found),
            (Some(_), None) if matches!(series.stream.observation, Observation::Mesh { .. }) => {
                count += 1;
                few.push(name.as_str());
                continue;
            }
            // A worker node may have no echo pods.
            _ => continue,
        };
        let fails = |window: &WindowResult| window.failed * 10 > window.failed + window.answered;
        count += 1;
        if later.failed >= FAILURES && fails(&later) && !fails(&before) {
            let all = later.failed + later.answered;
            changed.push(format!("{name}: {} of {all} attempts failed", later.failed));
        } else if [base, found].iter().any(|median| median.low.is_none() || median.high.is_none()) {
            few.push(name.as_str());
        } else if compare(SLOWER, base, found) == Verdict::Fail {
            changed.push(format!("{name}: {} during the fault, {} before", describe(found), describe(base)));
        }
    }
    match &changed[..] {
        _ if count == 0 => Err(MissingData::NoMeshConnection),
        [] if !few.is_empty() => undecided(format!(
            "{} of {count} connections had too few attempts before or during the fault, such as {}",
            few.len(),
            few[0]
        )),
        [] => pass(format!(
            "none of {count} connections lost more than 10 % of its requests or became three times slower"
        )),
        changed => fail(format!("{} of {count} connections changed: {}", changed.len(), changed.join("; ")))
            .map(|outcome| outcome.late(failure)),
    }
}

/// Checks that only the connections between the two zones were cut. A connection counts as cut if none of its
/// requests received a response during the fault. Attempts that recoup lost are ignored.
fn zones_are_cut(timeline: &Timeline) -> Judged {
    let cut = timeline.plan.steps.iter().find_map(|step| match step.on() {
        Some(Target::Zones(zones)) => Some(zones),
        _ => None,
    });
    let cut = cut.ok_or(MissingData::NoZonePartition)?;
    let from = timeline.last_injection().unwrap_or_default();
    let undo = timeline.first_undo()?;
    let node = |name: &str| timeline.topology.iter().find(|node| node.name == name);
    let mut apart = 0;
    let mut joined = 0;
    let mut lost = Vec::new();
    for series in timeline.require(&Pattern("mesh/*/*".into()))? {
        let Observation::Mesh { from: one, to: other } = &series.stream.observation else { continue };
        let asked =
            during(&series.attempts, from, undo).filter(|attempt| attempt.outcome != AttemptStatus::Lost);
        let (all, answered) = asked.fold((0, 0), |(all, answered), attempt| {
            (all + 1, answered + u64::from(attempt.response().is_some()))
        });
        if all < FAILURES {
            return undecided(format!("{one} sent only {all} requests to {other} during the fault"));
        }
        let is_cut = node(one)
            .zip(node(other))
            .is_some_and(|(one, other)| one.zone != other.zone && one.is_in(cut) && other.is_in(cut));
        match (is_cut, answered) {
            (true, 0) => apart += 1,
            // The fault is incomplete, which is not a failure of the cluster.
            (true, _) => {
                return undecided(format!(
                    "the partition was incomplete: {other} still responded to {answered} of {all} requests \
                     from {one}"
                ));
            }
            (false, 0) => lost.push(format!("{one} to {other}")),
            (false, _) => joined += 1,
        }
    }
    match &lost[..] {
        _ if apart == 0 => undecided(format!("zones {} and {} do not both have nodes", cut[0], cut[1])),
        [] => {
            let all = apart + joined;
            pass(format!(
                "only the connections between the two zones were cut ({apart} of {all} connections between \
                 nodes)"
            ))
        }
        lost => fail(format!("connections outside the partition were cut as well: {}", lost.join(", "))),
    }
}
