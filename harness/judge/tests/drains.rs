//! Replays drains of a kind cluster, whose workloads have planted defects.

use recoup_judge::LiveJudge;
use recoup_model::{
    cluster::drain,
    record::event::Event,
    result::{
        ExperimentResult, Verdict,
        coverage::RiskStatus,
        drain::DrainCause::{self, *},
    },
};

use crate::real::{Experiment, load, stored};

fn first(name: &str) -> Experiment {
    load(&stored(name)).remove(0)
}

/// The workloads with a finding that has this verdict, each with the cause.
fn causes(result: &ExperimentResult, verdict: Verdict) -> Vec<(&str, DrainCause)> {
    let findings = result.drains[0].findings.iter().filter(|finding| finding.verdict == verdict);
    let mut all = Vec::from_iter(
        findings.filter_map(|finding| Some((finding.workload.split_once('/')?.1, finding.cause))),
    );
    all.sort();
    all
}

#[test]
fn each_defect_fails_with_its_cause() {
    let of_requests = [
        ("deaf", IgnoresSigterm),
        ("early", ExitsEarly),
        ("local", LocalTrafficPolicy),
        ("noprobe", NoReadinessProbe),
    ];
    for (record, expected) in [
        ("drain-drops", &of_requests[..]),
        ("drain-budgets", &[("strict", NoDisruptionAllowed), ("twice", SeveralBudgets)]),
        // This record also has Traefik, which fails its probe on purpose while it shuts down.
        (
            "drain-errors",
            &[("chat", PublishesUnready), ("orders", SidecarExitsFirst), ("shop", ReplacementNotReady)],
        ),
        ("drain-no-room", &[("search", NoRoom)]),
    ] {
        let result = first(record).judged();
        assert_eq!(
            (result.verdict, &causes(&result, Verdict::Fail)[..]),
            (Verdict::Fail, expected),
            "{record}"
        );
    }
}

#[test]
fn the_outage_of_a_single_pod_fails_only_a_strict_run() {
    let mut experiment = first("drain-sound");
    let result = experiment.judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    assert_eq!(causes(&result, Verdict::Pass), [("anti", NoRoom), ("single", SinglePod)]);
    experiment.plan.state.strict = true;
    assert_eq!(causes(&experiment.judged(), Verdict::Fail), [("single", SinglePod)]);
}

#[test]
fn sound_workloads_do_not_fail_on_a_saturated_host() {
    let result = first("drain-saturated").judged();
    assert!(result.drains[0].dropped > 500);
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", causes(&result, Verdict::Fail));
    assert!(causes(&result, Verdict::Inconclusive).iter().all(|(_, cause)| *cause == Unknown));
}

#[test]
fn a_drain_does_not_pass_if_the_requests_pause() {
    let mut experiment = first("drain-sound");
    let began = experiment.judged().faults[0].from.seconds();
    let streams = &experiment.plan.streams;
    experiment.records.retain(|record| {
        !matches!(&record.event, Event::Sample(sample) if streams[sample.stream as usize].name.ends_with("web0")
            && (began + 10.0..began + 15.0).contains(&sample.sent.seconds()))
    });
    let result = experiment.judged();
    assert_eq!(result.verdict, Verdict::Inconclusive);
    assert!(
        result.explanation().contains("enough requests to Service sound/web0"),
        "{}",
        result.explanation()
    );
}

#[test]
fn a_node_must_come_back_from_its_reboot() {
    let mut experiment = first("drain-reboot");
    let result = experiment.judged();
    assert!(result.verdict == Verdict::Pass && result.drains[0].reboot.is_some(), "{}", result.explanation());
    for record in &mut experiment.records {
        if let Event::Rebooted { reboot: drain::Reboot::Done { is_ready, .. }, .. } = &mut record.event {
            *is_ready = false;
        }
    }
    let result = experiment.judged();
    assert_eq!((result.verdict, result.drains[0].findings[0].cause), (Verdict::Fail, Reboot));
}

#[test]
fn a_drain_that_a_budget_blocks_confirms_that_risk() {
    let Experiment { plan, cluster, records } = first("drain-budgets");
    let mut judge = LiveJudge::new(&plan, &cluster);
    records.iter().for_each(|record| judge.push(record));
    let (_, risks) = judge.coverage(&judge.result(), &cluster).unwrap();
    assert!(risks.iter().any(|result| {
        result.risk.object.ends_with("/strict")
            && result.risk.rule == "blocked-drain"
            && result.status == RiskStatus::Confirmed
    }));
}
