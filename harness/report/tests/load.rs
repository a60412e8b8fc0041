//! Request load in every report.

use recoup_report::{html, json, summary, terminal};

use crate::fixtures::load as loads;

#[test]
fn texts_of_a_load() {
    insta::assert_snapshot!("summary_of_a_load", summary(&loads::loaded()));
    insta::assert_snapshot!("terminal_of_a_load", terminal(&loads::loaded()));
}

#[test]
fn a_load_is_drawn_by_time_and_by_rate() {
    let page = html(&loads::loaded());
    assert!(page.contains("The cluster sustained 300/s; it failed at 400/s because 500 of 4000"));
    // Both charts show p50 and p99 for two request types. Two more curves show the offered and served rates.
    assert_eq!(page.matches("<path class=\"curve").count(), 2 * 2 * 2 + 2);
    assert_eq!(page.matches("<line class=\"knee\"").count(), 1);
    assert_eq!(page.matches("<rect class=\"outage\"").count(), 10, "a bar for every second with rejections");
    assert_eq!(page.matches("<circle class=\"curvedot").count(), 8);
}

#[test]
fn a_constant_rate_has_no_chart_by_rate() {
    let mut run = loads::loaded();
    run.experiments[0].loads[0].stages.truncate(1);
    run.experiments[0].loads[0].capacity = None;
    let page = html(&run);
    assert!(
        !page.contains("class=\"knee\"") && page.contains("Rate and response times of the load by second")
    );
}

#[test]
fn results_keep_the_stages_of_a_load() {
    let run = loads::loaded();
    let text = json(&run).expect("a report");
    let read: recoup_model::result::RunResult = serde_json::from_str(&text).expect("results");
    assert_eq!(read.experiments[0].loads[0].stages, run.experiments[0].loads[0].stages);
}
