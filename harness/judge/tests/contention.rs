//! Seeded properties of the policy for a busy host, on real records with added contention.

use std::time::Duration;

use recoup_judge::state::RULES;
use recoup_model::{
    random::SplitMix64,
    record::{
        event::{Event, Phase},
        processors::Processors,
    },
    result::{ExperimentResult, ReasonKind, Topic, Verdict},
    time::Offset,
};

use crate::{
    real::{Experiment, load, stored},
    sensitivity::{FAILING, rounds},
    track_record::WITH_BUGS,
};

/// Contention during the entire experiment, and during two random intervals. A sample has one of the three.
fn with_contention(original: &Experiment, random: &mut SplitMix64) -> Vec<(String, ExperimentResult)> {
    let (start, end) = (original.start_of(Phase::Baseline), original.start_of(Phase::Cleanup));
    let mut interval = || {
        let from = start.plus(random.between(Duration::ZERO, end.since(start)));
        (from, from.plus(random.between(Duration::from_secs(5), Duration::from_secs(5) + end.since(from))))
    };
    let mut intervals = [(start, end), interval(), interval()];
    intervals.rotate_left(original.records.len() % 3);
    let judged = intervals[..rounds(3)].iter().map(|&(from, to)| {
        let mut experiment = original.clone();
        experiment.add_contention(from, to);
        (format!("{} with contention from {from} to {to}", original.plan.id), experiment.judged())
    });
    judged.collect()
}

impl Experiment {
    /// Lets other processes take all idle CPU time in an interval, and at least a quarter of the host.
    fn add_contention(&mut self, from: Offset, to: Offset) {
        if !self.records.iter().any(|record| matches!(record.event, Event::Processors(_))) {
            let (start, end) = (self.start_of(Phase::Baseline), self.start_of(Phase::Cleanup));
            for second in (0..=end.since(start).as_secs()).step_by(5) {
                let idle = Processors { count: 2, idle_ms: second * 2000, ..Processors::default() };
                self.insert(start.plus(Duration::from_secs(second)), Event::Processors(idle));
            }
        }
        let (mut last, mut total): (Option<Processors>, Processors) = Default::default();
        for record in &mut self.records {
            let Event::Processors(reading) = &mut record.event else { continue };
            let mut used = last.replace(*reading).and_then(|last| reading.since(&last)).unwrap_or_default();
            if (from..to.plus(Duration::from_secs(5))).contains(&record.at) {
                used.busy_ms += std::mem::take(&mut used.idle_ms);
                let lacking = (used.all_ms() / 4).saturating_sub(used.others_ms());
                used.cluster_ms = used.cluster_ms.saturating_sub(lacking);
            }
            total = total.plus(&used);
            *reading = Processors { count: reading.count, runtime_ms: total.runtime_ms.or(Some(0)), ..total };
        }
    }
}

/// Whether a failure has no time limit that a delay could have exceeded.
fn is_wrong_result(topic: &Topic) -> bool {
    let rule = RULES.iter().find(|rule| *topic == ReasonKind::State.of(rule.name.to_string()));
    rule.is_some_and(|rule| rule.time_limit().is_none()) || topic.kind == ReasonKind::NoWritesWithoutLease
}

#[test]
fn contention_hides_no_wrong_result_and_turns_no_failure_into_a_pass() {
    let (mut random, mut wrong_results, mut explained) = (SplitMix64(4), 0, 0);
    for (original, failures) in FAILING.iter() {
        for (context, result) in with_contention(original, &mut random) {
            assert!(result.verdict >= Verdict::Inconclusive, "{context}");
            for topic in failures.iter().filter(|topic| is_wrong_result(topic)) {
                assert!(result.failures().contains(topic), "{context}: {topic}");
                wrong_results += 1;
            }
            if result.verdict == Verdict::Inconclusive {
                assert!(
                    result.reason_texts()[0].starts_with("the host "),
                    "{context}: {:?}",
                    result.reason_texts()
                );
                explained += 1;
            }
        }
    }
    assert!(wrong_results >= 10 * rounds(3) && explained > 0, "{wrong_results} and {explained}");
}

#[test]
fn contention_never_explains_a_function_that_stays_down_while_the_cluster_works() {
    let mut random = SplitMix64(5);
    for name in ["etcd-unit-disabled", "pinned-proxy"] {
        for (context, result) in with_contention(&load(&stored(name))[0], &mut random) {
            assert_eq!(result.verdict, Verdict::Fail, "{context}: {:?}", result.reason_texts());
        }
    }
}

#[test]
fn contention_turns_no_pass_into_a_failure() {
    let mut random = SplitMix64(6);
    let others =
        ["kubelet-without-etcd", "kubelet-on-frozen-server"].map(|name| load(&stored(name)).remove(0));
    for original in WITH_BUGS.iter().chain(&others) {
        for (context, result) in with_contention(original, &mut random) {
            assert_ne!(result.verdict, Verdict::Fail, "{context}: {:?}", result.reason_texts());
        }
    }
}
