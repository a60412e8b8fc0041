//! Repeated experiments, and comparisons of two runs, in every report.

use quick_junit::Report;
use recoup_model::{
    cluster::topology::ProviderKind,
    result::{ExperimentResult, RunResult},
    trials::{
        compare::{Comparison, Finding, compare},
        repetition::repetitions,
    },
};
use recoup_report::{
    comparison_json, comparison_markdown, comparison_terminal, html, json, junit, summary, terminal,
};

use crate::fixtures::{self, repeated as trials};

/// A run in which Lease takeovers happen `by` seconds later.
fn shifted(by: f64, count: u32) -> RunResult {
    let seconds = |number: u32| 15.0 + by + f64::from(number * 7 % 11) * 0.1;
    let experiments: Vec<ExperimentResult> = (1..=count)
        .map(|n| trials::trial(fixtures::lease_expiry(), n, 0, fixtures::measured(seconds(n))))
        .collect();
    let mut run = fixtures::run(experiments);
    run.run = format!("20250704T101500Z-{count}-{by}");
    run.repetitions = repetitions(&run.experiments);
    run
}

#[test]
fn texts_of_repeated_experiments() {
    for (name, run) in
        [("a_drifting_run", trials::drifting()), ("a_run_on_two_clusters", trials::two_clusters())]
    {
        insta::assert_snapshot!(format!("summary_of_{name}"), summary(&run));
        insta::assert_snapshot!(format!("terminal_of_{name}"), terminal(&run));
    }
}

#[test]
fn statistics_are_from_one_cluster_and_every_report_names_its_repetitions() {
    let run = trials::two_clusters();
    let found = &run.repetitions[0];
    assert_eq!((found.milestones[1].n, found.elsewhere[0].trials.as_slice()), (4, [1, 2].as_slice()));
    let plain = terminal(&run).replace("\n              ", " ");
    let page = html(&run);
    for text in [summary(&run), plain, page.clone()] {
        for words in
            ["repetitions 1, 2 on cluster 3f2a81c0 (2 passed)", "statistics cover only cluster b81c0d2e"]
        {
            assert!(text.contains(words), "{words}: {text}");
        }
    }
    assert!(page.contains("3f2a81c0-6d1f-4f0e-9a44-5b1c8e2d7a10"), "the UIDs are shown in full");
    // The chart has a dot for each repetition that the statistics include.
    assert!(!page.contains("<title>repetition 2:") && page.contains("<title>repetition 3:"));
    assert!(!terminal(&trials::drifting()).contains("different clusters"));
}

#[test]
fn comparison_of_two_runs() {
    let mut after = shifted(0.5, 20);
    after.clusters[0].kernel = "6.12.0".into();
    let comparison = compare(&shifted(0.0, 20), &after);
    insta::assert_snapshot!(comparison_terminal(&comparison));
    insta::assert_snapshot!("comparison_of_two_runs_as_markdown", comparison_markdown(&comparison));
}

/// For example, the restart backoff of a static pod grows with each repetition.
#[test]
fn drift_is_flagged_in_every_report() {
    let run = trials::drifting();
    let slow = run.repetitions.iter().find(|r| r.id == "etcd/leader-loss/kill").expect("the experiment");
    let drift = slow.milestones[1].drift.expect("six repetitions");
    assert!(drift.flagged && drift.p < 0.01 && drift.slope.is_some_and(|slope| slope > 10.0), "{drift:?}");
    let steady = run.repetitions.iter().find(|r| r.id != slow.id).expect("the experiment");
    assert!(steady.milestones.iter().all(|m| m.drift.is_none_or(|drift| !drift.flagged)));
    let plain = terminal(&run).replace("\n              ", " ");
    for text in [summary(&run), plain, html(&run)] {
        assert!(text.contains("rises by 23.4 s per repetition"), "{text}");
    }
}

#[test]
fn three_repetitions_are_too_few_to_show_drift() {
    let mut run = trials::drifting();
    run.experiments.retain(|e| e.trial <= 3);
    run.repetitions = repetitions(&run.experiments);
    let text = terminal(&run).replace("\n              ", " ");
    assert!(text.contains("rises with each repetition, but 6 repetitions are needed"), "{text}");
    assert!(!text.contains("rises by"), "{text}");
}

#[test]
fn a_timeout_is_never_part_of_a_percentile() {
    let run = trials::drifting();
    let text = summary(&run);
    let row = text.lines().find(|l| l.contains("| new holder |")).expect("the row");
    assert!(row.contains("6 (1 not reached)") && row.contains("more than 60 s"), "{row}");
    let values = row.replace("more than 60 s", "");
    assert!(!values.contains("60 s") && !values.contains("60.0 s"), "{row}");
}

#[test]
fn the_page_has_details_of_the_first_repetition_and_those_that_did_not_pass() {
    let run = trials::drifting();
    let page = html(&run);
    // Six repetitions each: the first repetition of one experiment, and the first and sixth of the other.
    assert_eq!(page.matches("Waterfall of ").count(), 3);
    assert!(page.contains("id=\"r1\"") && page.contains("href=\"#r1\""));
    assert!(page.contains("12 repetitions of 2 experiments"));
    assert_eq!(
        page.matches("by repetition: the table above").count(),
        run.repetitions.iter().map(|r| r.milestones.len()).sum::<usize>()
    );
    assert!(page.contains("class=\"dot fail\" d=\"M"), "a milestone that was not reached is an arrow");
    for place in 0..run.experiments.len() {
        let link = format!("href=\"#e{}\"", place + 1);
        let target = format!("id=\"e{}\"", place + 1);
        assert_eq!(page.contains(&link), page.contains(&target), "{link} leads nowhere");
    }
}

#[test]
fn every_repetition_is_a_separate_test_case() {
    let xml = junit(&trials::drifting()).expect("a report");
    let report = Report::deserialize_from_str(&xml).expect("valid JUnit XML");
    let mut names: Vec<(String, String)> = Vec::new();
    for case in report.test_suites.iter().flat_map(|suite| &suite.test_cases) {
        names.push((case.classname.as_ref().expect("a class").to_string(), case.name.to_string()));
    }
    let all = names.len();
    names.sort();
    names.dedup();
    assert_eq!(names.len(), all, "cases with the same name hide each other");
    assert!(names.iter().any(|(_, name)| name == "fault took effect, trial 6 of 6"), "{names:?}");
}

#[test]
fn results_of_repeated_experiments_can_be_read_again() {
    let run = trials::drifting();
    let text = json(&run).expect("a report");
    let read: RunResult = serde_json::from_str(&text).expect("valid JSON");
    assert_eq!(json(&read).expect("a report"), text);
    let comparison = compare(&shifted(0.0, 20), &shifted(0.5, 20));
    let read: Comparison =
        serde_json::from_str(&comparison_json(&comparison).expect("a report")).expect("valid JSON");
    assert_eq!(read, comparison);
}

#[test]
fn twenty_repetitions_detect_a_shift_of_half_a_second_but_not_of_a_tenth() {
    let change = |by: f64, count: u32| {
        let found = compare(&shifted(0.0, count), &shifted(by, count));
        (found.experiments[0].milestones[0].clone(), found.slower())
    };
    let (slower, is_slower) = change(0.5, 20);
    assert_eq!((slower.finding, is_slower), (Finding::Slower, true));
    let interval = slower.interval.expect("twenty each");
    assert!(interval.low.expect("a bound") > 0.2 && interval.high.expect("a bound") < 0.8, "{interval:?}");
    let (quicker, is_slower) = change(-0.5, 20);
    assert_eq!((quicker.finding, is_slower), (Finding::Quicker, false));
    let (same, is_slower) = change(0.1, 20);
    assert_eq!((same.finding, is_slower), (Finding::NotShown, false));
    let would = same.would_have_shown.expect("twenty each");
    assert!(would > 0.1 && would < 0.5, "{would}");
    assert_eq!(
        change(would + 0.15, 20).0.finding,
        Finding::Slower,
        "a difference of that size is significant"
    );
    let (few, is_slower) = change(9.0, 3);
    assert_eq!((few.finding, is_slower), (Finding::TooFew, false));
}

#[test]
fn other_differences_between_the_runs_are_warnings() {
    let before = shifted(0.0, 5);
    let mut after = shifted(0.0, 5);
    assert!(compare(&before, &after).warnings.is_empty());
    let cluster = &mut after.clusters[0];
    cluster.kubernetes = "v1.36.0".into();
    cluster.cpus = 8;
    cluster.load_balancer = "envoy 1.33".into();
    cluster.provider = ProviderKind::Sim;
    let comparison = compare(&before, &after);
    for what in ["is simulated", "version of Kubernetes", "number of CPUs", "load balancer differs: haproxy"]
    {
        assert!(comparison.warnings.iter().any(|w| w.contains(what)), "{what}: {:?}", comparison.warnings);
    }
    assert!(comparison_terminal(&comparison).starts_with("SIMULATED"));
    assert!(comparison_markdown(&comparison).contains("SIMULATED"));
}

#[test]
fn inconclusive_repetitions_are_omitted() {
    let mut run = trials::drifting();
    let broken = &mut run.experiments[2];
    broken.verdict = recoup_model::result::Verdict::Inconclusive;
    fixtures::explain(broken, vec!["no evidence that step 1 took effect".into()]);
    run.repetitions = repetitions(&run.experiments);
    let found = &run.repetitions[0];
    assert_eq!((found.omitted.as_slice(), found.milestones[1].n), ([2].as_slice(), 5));
    assert!(terminal(&run).contains("Repetition 2 not included"));
    // A repetition counts if it is inconclusive only because its time is too close to the budget.
    let near = &mut run.experiments[2];
    near.reasons = vec![near.milestones[1].reason()];
    assert!(repetitions(&run.experiments)[0].omitted.is_empty());
}
