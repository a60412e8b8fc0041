//! Size limits for the reports of recorded runs.

use recoup_model::result::Verdict;
use recoup_report::{html, json, summary};

use crate::{fixtures, runs};

#[test]
fn reports_of_real_runs_are_short() {
    let experiments: Vec<_> = runs::all_judged().into_values().collect();
    let number = experiments.len();
    let run = fixtures::run(experiments);
    let each = [json(&run).unwrap(), summary(&run)].map(|text| text.len() / number);
    assert!(each[0] <= 150_000 && each[1] <= 1_150, "{each:?} bytes for each of {number} experiments");
}

/// All repetitions failed, so that as many as possible have their own section.
#[test]
fn a_page_of_500_repetitions_is_below_5_mb() {
    let mut one = runs::judged(&runs::files()["etcd-quorum-loss"]);
    one.verdict = Verdict::Fail;
    let trials = (1..=500).map(|trial| {
        let mut built = one.clone();
        built.trial = trial;
        built
    });
    let size = html(&fixtures::run(trials.collect())).len();
    assert!(size < 5_000_000, "{size} bytes");
}
