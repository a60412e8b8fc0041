//! Judges a game day. The verdict rates the team's repair, because the cluster does not recover by itself and
//! people modify it.

use std::time::Duration;

use recoup_model::{
    result::{
        AssertionResult, Debrief, ExperimentResult, Outage, Reason, ReasonKind, Remark, RemarkKind, Verdict,
    },
    suite::GameDay,
    time::{Offset, Span},
};

use super::{LiveJudge, precondition::decisive};
use crate::analysis::{
    outage::outages_since,
    timeline::{Series, Timeline},
};

/// If a fault causes no outage within this time, there is nothing to repair.
const SYMPTOM_LIMIT: Duration = Duration::from_secs(120);

/// The impact of a game day's fault on the cluster's users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UserImpact {
    /// Users have an outage, or may soon have one.
    Affected,
    /// Users had an outage, but their requests have succeeded for the stability window since.
    Served,
    /// The fault caused no outage.
    Unaffected,
}

/// Each stream that represents users, with its outages since the fault.
fn users(timeline: &Timeline, fault: Offset) -> Vec<(&Series, Vec<Outage>)> {
    decisive(timeline).into_iter().map(|series| (series, outages_since(&series.attempts, fault))).collect()
}

impl LiveJudge {
    /// The current impact on users, according to the streams of the milestones.
    pub fn users(&self, now: Offset) -> UserImpact {
        let Some(fault) = self.timeline.fault() else { return UserImpact::Affected };
        let all = users(&self.timeline, fault.low);
        if all.iter().all(|(_, outages)| outages.is_empty()) {
            return if now.since(fault.at) < SYMPTOM_LIMIT {
                UserImpact::Affected
            } else {
                UserImpact::Unaffected
            };
        }
        let is_served = |(series, outages): &(&Series, Vec<Outage>)| {
            let served =
                series.attempts.iter().rev().find(|attempt| attempt.good()).map(|attempt| attempt.sent);
            let stable = |end: Offset| served >= Some(end.plus(self.timeline.plan.stable.0));
            outages.last().is_none_or(|last| last.to.is_some_and(stable))
        };
        if all.iter().all(is_served) { UserImpact::Served } else { UserImpact::Affected }
    }
}

/// Adds the debrief, and replaces the verdict on the cluster with a verdict on the repair.
pub(crate) fn conclude(result: &mut ExperimentResult, timeline: &Timeline, scenario: &GameDay) {
    result.bystanders.clear();
    result.cures.clear();
    let Some(fault) = timeline.fault() else { return };
    let all = users(timeline, fault.low);
    // The team is told only when all faults are in effect.
    let began = timeline.last_injection().unwrap_or(fault.at);
    let after = |moment: Offset| Span(moment.since(began));
    let said = |expected| {
        timeline.remarks.iter().filter(move |(_, kind, _)| *kind == expected).map(|(at, ..)| after(*at))
    };
    let ended = timeline.ended();
    let totals = all.iter().map(|(_, outages)| outages.iter().map(|one| one.length(ended)).sum::<Duration>());
    let undos = timeline.steps.values().flat_map(|trace| &trace.undone).map(|(_, began, _)| *began);
    let undone = undos.clone().min();
    let all_undone = undos.max();
    let reported_repair =
        timeline.remarks.iter().find(|(_, kind, _)| *kind == RemarkKind::Mended).map(|(at, ..)| *at);
    // A recovery after recoup's own undo is not the team's repair.
    let reported_repair = reported_repair.filter(|at| all_undone.is_none_or(|undo| *at <= undo));
    let ends = all.iter().flat_map(|(_, outages)| outages).filter_map(Outage::end);
    let repaired = ends
        .filter(|end| Some(*end) <= reported_repair)
        .max()
        .filter(|end| undone.is_none_or(|undo| *end < undo));
    let remarks = timeline.remarks.iter().map(|(at, kind, text)| Remark {
        after: after(*at),
        kind: *kind,
        text: text.clone(),
    });
    result.debrief = Some(Debrief {
        scenario: scenario.clone(),
        noticed: said(RemarkKind::Noticed).next(),
        diagnosed: said(RemarkKind::Diagnosed).next_back(),
        repaired: repaired.map(after),
        outage: Span(totals.max().unwrap_or_default()),
        remarks: remarks.collect(),
    });
    let took_effect = timeline.faults().all(|(.., trace)| {
        trace.is_some_and(|trace| {
            !trace.injected.is_empty() && trace.evidence.iter().all(|(_, _, held, _)| *held)
        })
    });
    if timeline.aborted.is_some() || !took_effect {
        return;
    }
    let broken = result.invariants.iter().filter(|one| one.verdict == Verdict::Fail);
    let mut reasons: Vec<Reason> = broken.map(AssertionResult::reason).collect();
    let is_felt = all.iter().any(|(_, outages)| !outages.is_empty());
    if is_felt && repaired.is_none() {
        let until = if said(RemarkKind::Stopped).next().is_some() {
            "the game was stopped"
        } else {
            "the time was up"
        };
        reasons.push(
            ReasonKind::Repair.of("").failed(format!("the cluster was still not repaired when {until}")),
        );
    }
    if !is_felt {
        reasons.push(
            ReasonKind::Unmeasured
                .of("")
                .spoiled("the fault caused no outage for users, so there was nothing to repair"),
        );
    }
    result.conclude(reasons);
}
