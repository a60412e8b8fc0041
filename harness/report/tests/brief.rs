//! The short text at the end of a run.

use recoup_model::result::{
    AppVerdicts, AssertionResult, ExperimentResult, Outage, ReasonKind, StreamResult, Verdict,
};
use recoup_report::{brief, html, summarize, summary, terminal};

use crate::{fixtures, runs};

/// The lines about experiments.
fn blocks(experiments: Vec<ExperimentResult>) -> String {
    let text = brief(&fixtures::run(experiments));
    text.split("\n\n").next().unwrap_or_default().to_owned()
}

#[test]
fn a_run_with_every_verdict() {
    insta::assert_snapshot!(brief(&fixtures::mixed()));
}

/// The progress takes one more line for a passed experiment, and two for an inconclusive one.
#[test]
fn a_passed_experiment_takes_two_lines_and_an_inconclusive_one_four_or_six_with_the_host() {
    let recorded: Vec<_> = runs::all_judged().into_values().filter(|one| one.earlier.is_empty()).collect();
    assert!(recorded.len() > 30);
    for mut one in recorded {
        let lines = |one: ExperimentResult| {
            let text = blocks(vec![one]);
            (text.split("warning: ").next().unwrap_or_default().trim_end().lines().count(), text)
        };
        let mut passed = one.clone();
        passed.verdict = Verdict::Pass;
        let (passed, text) = lines(passed);
        assert_eq!(passed, 2, "{text}");
        let (kind, expected) =
            if one.blames_host() { (ReasonKind::BusyMachine, 6) } else { (ReasonKind::NoEffect, 4) };
        one.conclude(vec![kind.of("").spoiled("a long reason ".repeat(30)); 5]);
        let (open, text) = lines(one);
        assert!(open == expected && text.contains("(more with --verbose)"), "{text}");
    }
}

#[test]
fn a_failed_setup_names_its_cause_once_and_no_arithmetic() {
    const CAUSE: &str = "pod web-1 cannot start: the plugin ptp is missing";
    let mut first = runs::judged(&runs::files()["etcd-leader-loss-kill"]);
    first.milestones.iter_mut().for_each(|one| one.verdict = Verdict::Inconclusive);
    first.verdict = Verdict::Inconclusive;
    fixtures::explain(&mut first, vec![format!("recoup stopped it: {CAUSE}")]);
    let has_arithmetic = |text: &str| text.contains("predicted at most");
    assert!(has_arithmetic(&terminal(&fixtures::run(vec![first.clone()]))), "shown if a fault was injected");
    first.faults.clear();
    let not_run = |number: u32| {
        let mut built = fixtures::bare(&format!("mine/{number}"), "", Verdict::Inconclusive, 0.0, 0.0);
        fixtures::explain(&mut built, vec![format!("not run: {CAUSE}")]);
        built
    };
    let run = fixtures::run([first].into_iter().chain((1..=5).map(not_run)).collect());
    assert!(!has_arithmetic(&terminal(&run)) && !has_arithmetic(&summary(&run)));
    assert_eq!(
        blocks(run.experiments),
        format!(
            "INCONCLUSIVE  etcd/leader-loss/kill\n              recoup stopped it: {CAUSE}.\n\
             INCONCLUSIVE  5 experiments: mine/1, mine/2, mine/3 and 2 more\n              \
             Not run: the same cause as for etcd/leader-loss/kill."
        )
    );
}

#[test]
fn repetitions_that_were_not_run_are_one_entry() {
    let not_run = |trial: u32| {
        let mut built = fixtures::bare("etcd/leader-loss/kill", "", Verdict::Inconclusive, 0.0, 0.0);
        built.trial = trial;
        fixtures::explain(&mut built, vec!["not run: the run was interrupted".into()]);
        built
    };
    let mut run = fixtures::run([fixtures::leader_loss()].into_iter().chain((2..=9).map(not_run)).collect());
    run.repetitions = recoup_model::trials::repetition::repetitions(&run.experiments);
    let text = brief(&run);
    assert!(
        text.contains("repetition 2 of 9 and 7 more\n") && text.matches("interrupted").count() == 1,
        "{text}"
    );
}

#[test]
fn a_headline_never_calls_failed_requests_slow() {
    let headline = |outages: Vec<_>| {
        let mut one = fixtures::bare("a/b", "", Verdict::Pass, 0.0, 60.0);
        one.streams = vec![fixtures::stream("api/write/lb/new", outages)];
        summarize(&one)
    };
    let out = |from: f64, length: f64, why| fixtures::outage(from, Some(from + length), 1, &[(why, 1)]);
    let failed = || vec![out(10.0, 1.0, "timeout"), out(12.0, 1.0, "timeout")];
    assert!(
        headline([failed(), vec![out(20.0, 1.5, "slow")]].concat())
            .starts_with("No writes for 1 s (3 failed in all).")
    );
    let both = headline([failed(), vec![out(20.0, 9.0, "slow")]].concat());
    assert_eq!(both, "No writes for 1 s (3 failed in all); slow writes for 9 s.");
    let slow = headline([10.0, 20.0, 30.0].map(|from| out(from, 1.0, "slow")).into());
    assert_eq!(slow, "Slow writes for 1 s (3 were slow in all).");
}

#[test]
fn simulated_experiments_are_marked_only_among_real_ones() {
    assert_eq!(brief(&fixtures::simulated()).matches("SIMULATED").count(), 1);
    let mut run = fixtures::mixed();
    run.experiments[4].simulated = true;
    assert!(brief(&run).lines().any(|line| line.contains("kubelet/down") && line.ends_with("(SIMULATED)")));
}

/// An experiment in which the stream `shop` receives HTTP 404 for half a second at each of `moments`.
fn shop(verdict: Verdict, moments: std::ops::Range<u32>) -> ExperimentResult {
    let mut one = fixtures::bare("a/b", "", verdict, 0.0, 60.0);
    let out = |from: f64| Outage {
        error: Some("404 page not found".into()),
        ..fixtures::outage(from, Some(from + 0.5), 5, &[("rejected", 5)])
    };
    let shop = fixtures::stream("shop/w1", moments.map(f64::from).map(out).collect());
    one.streams = fixtures::streams(|_| Vec::new());
    one.streams.push(StreamResult { outage_means: Some("requests failed".into()), ..shop });
    one
}

#[test]
fn many_short_outages_are_given_with_their_share_and_duration() {
    assert_eq!(
        summarize(&shop(Verdict::Pass, 10..30)),
        "Stream shop: requests failed for 51 % of 19.5 s, at most 500 ms at a time (404 page not found)."
    );
}

#[test]
fn a_failure_says_its_cause_once() {
    let mut one = shop(Verdict::Fail, 10..11);
    let detail = "stream shop/w1: requests failed (404 page not found)";
    let name = "gap shop/*".to_owned();
    fixtures::explain(&mut one, vec![format!("{name}: {detail}"), "another reason".into()]);
    one.assertions =
        vec![AssertionResult::new(recoup_model::upgrade::topic(&name), Verdict::Fail, detail.into(), None)];
    let run = fixtures::run(vec![one]);
    for text in [brief(&run), terminal(&run)] {
        assert_eq!(["404", "another reason"].map(|part| text.matches(part).count()), [1, 1], "{text}");
    }
}

#[test]
fn cluster_and_application_have_a_verdict_each_in_one_table() {
    let mut one = fixtures::bare("a/b", "h", Verdict::Fail, 0.0, 10.0);
    fixtures::explain(&mut one, vec!["gap shop: it was down".into()]);
    let mut other = fixtures::bare("a/c", "h", Verdict::Skipped, 10.0, 10.0);
    fixtures::explain(&mut other, vec!["no worker".into()]);
    let mut run = fixtures::run(vec![one, other]);
    let tables =
        |run: &_| [brief, terminal, summary, html].map(|report| report(run).matches("first reason").count());
    assert_eq!(tables(&run), [0; 4]);
    run.experiments[0].verdicts =
        Some(AppVerdicts { app: "shop".into(), cluster: Verdict::Pass, application: Verdict::Fail });
    assert_eq!(tables(&run), [1; 4]);
    let table = "experiment  cluster  application  first reason\n\
                 a/b         PASS     FAIL         it was down\n\
                 a/c         SKIPPED  SKIPPED      no worker\n";
    assert!(brief(&run).contains(table), "{}", brief(&run));
    assert!(summary(&run).contains("| a/b | ✓ PASS | ✗ FAIL | it was down |"), "{}", summary(&run));
    assert!(html(&run).contains("The application did not behave as expected."));
}
