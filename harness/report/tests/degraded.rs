//! Slow experiments: response times, metrics, and variants with different flags.

use quick_junit::Report;
use recoup_model::result::RunResult;
use recoup_report::{html, junit, summary, terminal};

use crate::fixtures::{self, degraded as cases};

const TITLE: &str = "and Lease writes by flags";

fn slow() -> RunResult {
    fixtures::run(vec![cases::slow_follower()])
}

fn tuned() -> RunResult {
    fixtures::run(cases::lease_tuning())
}

#[test]
fn texts_of_slow_experiments_and_variants() {
    for (name, run) in [("a_slow_run", slow()), ("tuned_leases", tuned())] {
        insta::assert_snapshot!(format!("terminal_of_{name}"), terminal(&run));
        insta::assert_snapshot!(format!("summary_of_{name}"), summary(&run));
    }
}

#[test]
fn the_page_shows_response_times_and_metrics() {
    let page = html(&slow());
    for class in ["part before", "part during", "part after"] {
        // A box for each stream, and an arrow for the one with too many failures.
        let arrows = usize::from(class == "part during");
        assert_eq!(page.matches(&format!("class=\"{class}\"")).count(), 2 + arrows, "{class}");
    }
    assert!(page.contains("6 failed"), "failed attempts are shown");
    let [at, of] = ["Metrics that increased", "2 other metrics"]
        .map(|text| page.find(text).unwrap_or_else(|| panic!("{text} is missing")));
    let increased = &page[at..of];
    assert!(increased.contains("peerRoundTrip (mean)") && increased.contains("83.0x"), "{increased}");
    assert!(increased.contains("from 0"), "{increased}");
    assert!(!increased.contains("walFsync"), "{increased}");
}

#[test]
fn variants_with_different_flags_are_compared() {
    let run = tuned();
    let page = html(&run);
    assert_eq!(page.matches(TITLE).count(), 1);
    let shown = page.find(TITLE).expect("the title");
    let section = &page[shown..shown + page[shown..].find("</section>").expect("the closing tag")];
    assert_eq!(section.matches("<circle").count(), 3, "a point per variant");
    assert!(
        section.contains("lease-duration 5s") && section.contains("defaults of the cluster"),
        "{section}"
    );
    // Variants with the same flags are not compared.
    let mut same = run.clone();
    same.experiments.iter_mut().for_each(|experiment| experiment.flags.clear());
    assert!(!html(&same).contains(TITLE));
    // Without metrics there is only a table.
    let mut silent = run;
    silent.experiments.iter_mut().for_each(|experiment| experiment.metrics.clear());
    assert!(html(&silent).contains("There is no chart") && summary(&silent).contains("unknown"));
}

#[test]
fn junit_has_the_same_facts_as_output() {
    let xml = junit(&slow()).expect("a report");
    let report = Report::deserialize_from_str(&xml).expect("valid JUnit XML");
    let output = report.test_suites[0].test_cases[0].system_out.as_ref().expect("output");
    let line = |name: &str| output.lines().find(|line| line.starts_with(name)).unwrap_or_default();
    assert!(line("metrics: ").contains("peerRoundTrip"), "{xml}");
    assert!(line("slower: ").contains("9.4x"), "{xml}");
}
