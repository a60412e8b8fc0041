//! JUnit, Markdown and terminal text, as snapshots.

use quick_junit::{NonSuccessKind, Report, TestCaseStatus};
use recoup_model::result::Verdict;
use recoup_report::{junit, observation, summarize, summary, terminal};

use crate::fixtures;

#[test]
fn texts_of_a_run() {
    let run = fixtures::mixed();
    insta::assert_snapshot!("junit_of_a_mixed_run", junit(&run).expect("a report"));
    insta::assert_snapshot!("summary_of_a_mixed_run", summary(&run));
    insta::assert_snapshot!("terminal_of_a_mixed_run", terminal(&run));
    insta::assert_snapshot!("terminal_of_a_simulated_run", terminal(&fixtures::simulated()));
}

/// The names and statuses of all cases of an experiment.
fn statuses(xml: &str, classname: &str) -> Vec<(String, TestCaseStatus)> {
    let report = Report::deserialize_from_str(xml).expect("valid JUnit XML");
    let cases = report.test_suites.into_iter().flat_map(|suite| suite.test_cases);
    cases
        .filter(|case| case.classname.as_ref().is_some_and(|name| name.as_str() == classname))
        .map(|case| (case.name.as_str().to_owned(), case.status))
        .collect()
}

fn is(status: &TestCaseStatus, expected: NonSuccessKind) -> bool {
    matches!(status, TestCaseStatus::NonSuccess { kind, .. } if *kind == expected)
}

#[test]
fn an_inconclusive_experiment_is_an_error_and_never_a_failure() {
    let mut run = fixtures::mixed();
    let experiment = &mut run.experiments[2];
    // Without evidence of the fault, a missed milestone is not the cluster's failure.
    experiment.milestones[0].verdict = Verdict::Fail;
    let cases = statuses(&junit(&run).expect("a report"), "scheduler/lease-expiry/stop");
    assert!(
        cases.iter().any(|(name, status)| name == "fault took effect" && is(status, NonSuccessKind::Error))
    );
    assert!(cases.iter().all(|(_, status)| !is(status, NonSuccessKind::Failure)), "{cases:?}");
}

#[test]
fn a_failed_experiment_without_a_failed_condition_is_a_failure() {
    let mut run = fixtures::mixed();
    run.experiments[0].verdict = Verdict::Fail;
    fixtures::explain(&mut run.experiments[0], vec!["afterwards: node cp2 is not ready".into()]);
    let cases = statuses(&junit(&run).expect("a report"), "etcd/leader-loss/kill");
    let failed: Vec<_> = cases.iter().filter(|(_, status)| is(status, NonSuccessKind::Failure)).collect();
    assert_eq!(failed.len(), 1, "{cases:?}");
    assert_eq!(failed[0].0, "experiment");
}

#[test]
fn a_simulated_run_says_so_in_every_text() {
    let run = fixtures::simulated();
    let markdown = summary(&run);
    let plain = terminal(&run);
    for text in [&markdown, &plain] {
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].contains("SIMULATED"), "{text}");
        assert!(lines[lines.len() - 1].contains("SIMULATED"), "{text}");
    }
    let report = Report::deserialize_from_str(&junit(&run).expect("a report")).expect("valid JUnit XML");
    for suite in &report.test_suites {
        assert!(suite.name.as_str().starts_with("SIMULATED "));
        assert!(
            suite.properties.iter().any(|p| p.name.as_str() == "simulated" && p.value.as_str() == "true")
        );
    }
    let real = fixtures::mixed();
    for text in [summary(&real), terminal(&real), junit(&real).expect("a report")] {
        assert!(!text.contains("SIMULATED"), "a real run is marked as simulated");
    }
}

#[test]
fn one_simulated_experiment_marks_the_entire_run() {
    let mut run = fixtures::mixed();
    run.experiments[4].simulated = true;
    assert!(terminal(&run).starts_with("SIMULATED"));
    assert!(summary(&run).contains("(SIMULATED)"));
}

#[test]
fn the_summary_of_an_experiment_without_milestones_says_what_its_assertion_found() {
    let mut experiment = fixtures::leader_loss();
    experiment.milestones.clear();
    let says =
        "1,208 acknowledged writes read back through 3 API servers and 3 members; no writes for 1.86 s.";
    assert_eq!(summarize(&experiment), says);
}

/// A summary must not say that no request failed if individual API servers were down.
#[test]
fn a_summary_is_right_about_failed_requests() {
    let of = |broken: &str, decisive: &str, milestones: Vec<recoup_model::result::MilestoneResult>| {
        let mut one = fixtures::bare("a/b", "", Verdict::Pass, 0.0, 60.0);
        let out = |from: f64, failed: u64| fixtures::outage(from, Some(from + 2.0), failed, &[]);
        let outages = || vec![out(10.0, 4), out(20.0, 3), out(30.0, 3)];
        one.streams = fixtures::streams(|name| if name == broken { outages() } else { Vec::new() });
        one.decisive = vec![decisive.to_owned()];
        one.milestones = milestones;
        summarize(&one)
    };
    let api = "api/write/lb/reused";
    let service = "workload/service/recoup-ha-worker";
    assert_eq!(of("", api, Vec::new()), "No API or echo request failed.");
    let single = "Requests to individual API servers failed for 2 s (10 failed in all).";
    assert_eq!(of("lease/kube-scheduler", api, Vec::new()), single);
    assert_eq!(of("api/read/recoup-ha-control-plane/new", api, Vec::new()), single);
    let served = "No writes for 2 s (10 failed in all); no echo request failed.";
    assert_eq!(of(api, service, Vec::new()), served);
    let mut kept = fixtures::bare("a/b", "", Verdict::Pass, 0.0, 60.0);
    let out = || vec![fixtures::outage(10.0, Some(40.0), 60, &[])];
    let other = "api/write/recoup-ha-control-plane/reused";
    kept.streams = vec![fixtures::stream(api, out()), fixtures::stream(other, Vec::new())];
    assert_eq!(summarize(&kept), "No writes on a keep-alive connection for 30 s.");
    kept.streams[1] = fixtures::stream(other, out());
    assert_eq!(summarize(&kept), "No writes for 30 s.");
    let replaced = fixtures::reached("pods replaced", recoup_model::suite::When::Replaced, 10.0, 5.0, 60.0);
    let text = of("workload/pod/recoup-ha-worker", service, vec![replaced]);
    assert!(text.ends_with("; no request to the API or the echo Service failed."), "{text}");
    let mut slow = fixtures::bare("a/b", "", Verdict::Pass, 0.0, 60.0);
    slow.streams =
        vec![fixtures::stream("nodes", vec![fixtures::outage(10.0, Some(12.0), 4, &[("slow", 4)])])];
    assert_eq!(summarize(&slow), "Requests to individual API servers were slow for 2 s.");
}

#[test]
fn a_managed_cluster_is_not_said_to_have_no_control_plane() {
    let mut run = fixtures::mixed();
    run.clusters[0].nodes.retain(|node| node.role == recoup_model::cluster::topology::NodeRole::Worker);
    run.clusters[0].cpus = 0;
    assert!(summary(&run).contains("; 2 workers, control plane nodes not visible, kernel "));
}

/// The name of a `gap` is a pattern, which says nothing to a customer.
#[test]
fn the_summary_of_an_inconclusive_gap_is_a_sentence() {
    let mut one = fixtures::inconclusive();
    fixtures::explain(
        &mut one,
        vec!["gap api/write/lb/reused: writes to the API failed for 3.9 s; at most 3 s allowed".into()],
    );
    assert_eq!(summarize(&one), "Writes to the API failed for 3.9 s; at most 3 s allowed.");
}

#[test]
fn the_summary_of_a_failure_begins_with_the_reason_that_failed() {
    let mut one = fixtures::inconclusive();
    one.add(
        recoup_model::result::ReasonKind::LeaderMoves.of("").failed("side effect: etcd elected a leader"),
    );
    assert!(summarize(&one).starts_with("Side effect: etcd elected a leader"), "{}", summarize(&one));
}

#[test]
fn a_milestone_without_a_budget_is_no_test_case() {
    let mut run = fixtures::run(vec![fixtures::leader_loss()]);
    let first = &mut run.experiments[0].milestones[0];
    assert!(first.milestone.within.is_none());
    // The verdict of such a milestone if it was not reached.
    first.verdict = Verdict::Inconclusive;
    first.measure = recoup_model::result::Measure::Censored { more_than: fixtures::span(60.0) };
    let name = first.milestone.name.clone();
    let cases = statuses(&junit(&run).expect("a report"), "etcd/leader-loss/kill");
    assert!(
        cases.iter().all(|(case, status)| *case != name && matches!(status, TestCaseStatus::Success { .. }))
    );
    assert!(!terminal(&run).contains(&name));
}

#[test]
fn an_observation_compares_new_with_keep_alive_connections_after_an_outage() {
    let mut result = fixtures::bare("observe", "", Verdict::Pass, 0.0, 60.0);
    let until = |end: f64, failed: u64| vec![fixtures::outage(10.0, Some(end), failed, &[])];
    result.streams = vec![
        fixtures::stream("api/read/lb/new", until(12.0, 10)),
        fixtures::stream("api/write/lb/new", Vec::new()),
        fixtures::stream("api/read/lb/reused", until(30.0, 100)),
        fixtures::stream("api/write/lb/reused", Vec::new()),
    ];
    let text = observation(&result);
    let (_, compared) = text.split_once("\nNew and keep-alive connections\n").expect("a comparison");
    assert_eq!(
        compared,
        "  api/read/lb: new 98.595 % of 712, longest outage 2 s (1.88 s to 2.1 s); \
         keep-alive 85.955 % of 712, longest outage 20 s (19.9 s to 20.1 s)\n"
    );
}

#[test]
fn an_observation_shows_how_many_attempts_were_lost() {
    let mut result = fixtures::bare("observe", "", Verdict::Pass, 0.0, 60.0);
    let mut stream = fixtures::stream("api/read/lb/new", Vec::new());
    stream.lost = 2000;
    result.streams = vec![stream];
    assert!(observation(&result).contains("100.000 % of 712, 2000 lost"), "{}", observation(&result));
    (result.streams[0].attempts, result.streams[0].lost) = (0, 2712);
    assert!(observation(&result).contains("no result, 2712 lost"), "{}", observation(&result));
}

/// `junit-10.xsd` allows neither properties of a case nor `skipped` of the root.
#[test]
fn junit_is_valid_for_strict_readers() {
    let mut run = fixtures::mixed();
    run.experiments[1].assertions[0].detail = "\u{1b}[31mred\u{1b}[0m\0 🔥\u{fffe}\nnext".into();
    let xml = junit(&run).expect("a report");
    let root = xml.lines().nth(1).expect("a root");
    assert!(root.starts_with("<testsuites ") && !root.contains("skipped"), "{root}");
    let report = Report::deserialize_from_str(&xml).expect("valid JUnit XML");
    assert!(report.test_suites.iter().all(|suite| suite.timestamp.is_some()), "{xml}");
    let cases: Vec<_> = report.test_suites.iter().flat_map(|suite| &suite.test_cases).collect();
    assert!(cases.iter().all(|case| case.time.is_some() && case.properties.is_empty()), "{xml}");
    let mut messages = cases.iter().filter_map(|case| match &case.status {
        TestCaseStatus::NonSuccess { message, .. } => message.as_deref(),
        _ => None,
    });
    assert!(messages.any(|message| message == "red 🔥\nnext"), "{xml}");
}

/// GitHub shows the summaries of all jobs on one page.
#[test]
fn a_summary_of_many_experiments_fits_on_one_screen() {
    let one = |number: u32| {
        let mut one =
            if number.is_multiple_of(10) { fixtures::lease_expiry() } else { fixtures::leader_loss() };
        one.id = format!("mine/{number}");
        one
    };
    let text = summary(&fixtures::run((1..=50).map(one).collect()));
    let parts = text.split("<details>");
    let screen: String =
        parts.map(|part| part.split_once("</details>").map_or(part, |(_, shown)| shown)).collect();
    assert!(screen.lines().count() <= 40, "{screen}");
    for number in 1..=50 {
        let row = format!("| mine/{number} (on ");
        assert!(text.contains(&row), "{row} {text}");
        assert_eq!(screen.contains(&row), number % 10 == 0, "{row} {screen}");
    }
}

/// GitHub rejects a summary of more than 1 MiB, and then shows none at all.
#[test]
fn a_long_summary_ends_with_a_complete_experiment_and_names_the_others() {
    let one = |number: u32| {
        let mut one = fixtures::lease_expiry();
        one.id = format!("mine/{number}");
        one
    };
    let text = summary(&fixtures::run((1..=1500).map(one).collect()));
    assert!((800_000..=900_000).contains(&text.len()), "{}", text.len());
    assert!(text.starts_with("## recoup: ✗ FAIL") && text.ends_with("</sub>\n"));
    let (note, names) = text.split_once(" experiments: ").expect("a note");
    let names: Vec<&str> = names.split(".\n").next().unwrap_or_default().split(", ").collect();
    let kept = text.matches("\n### ✗ mine/").count();
    assert_eq!(kept + names.len(), 1500);
    assert_eq!((names[0], names[names.len() - 1]), (&*format!("mine/{}", kept + 1), "mine/1500"));
    assert!(note.ends_with(&format!("They cover {}", names.len())));
}

#[test]
fn declared_streams_are_in_every_report() {
    let mut run = fixtures::mixed();
    let down =
        vec![fixtures::outage(run.experiments[0].faults[0].from.0 as f64 / 1e6, None, 9, &[("refused", 9)])];
    for (name, outages) in [("names/w1", Vec::new()), ("shop/w1", Vec::new()), ("shop/w2", down)] {
        let mut stream = fixtures::stream(name, outages);
        stream.outage_means = Some("requests failed".to_owned());
        run.experiments[0].streams.push(stream);
    }
    let words = terminal(&run).split_whitespace().collect::<Vec<_>>().join(" ");
    for text in [words, summary(&run), junit(&run).expect("a report"), recoup_report::html(&run)] {
        assert!(
            text.to_lowercase().contains("stream shop: requests failed for")
                && text.contains("no outage of names"),
            "{text}"
        );
    }
}
