//! Plans whose milestones are measured from a step.

use recoup_model::{plan::from_suite::load, suite::Within};

use crate::bad_suites::{VALID_SUITE, problems};

#[test]
fn only_a_milestone_that_counts_from_the_first_fault_has_a_predicted_budget() {
    let budget = |step_before: &str| {
        let text = VALID_SUITE.replace("within: 5s", "since: {step: 2}");
        let text = text.replace("- signal:", &format!("- {step_before}\n        - signal:"));
        load("f", &text).unwrap_or_else(|error| panic!("{error}"))[0].milestones[0].within
    };
    assert_eq!(budget("wait: 5s"), Some(Within::Predicted));
    // The election formula supports this earlier fault, but measures from it instead of from step 2.
    assert_eq!(budget("killContainer: {on: workloadNode}"), None);
}

#[test]
fn faults_that_end_early_cannot_have_a_milestone_of_a_later_step() {
    let found =
        problems(&[("within: 5s", "since: {step: 1}"), ("  profile:", "  untilReached: true\n  profile:")]);
    assert!(found.contains("since.step: cannot be used with `untilReached`"), "{found}");
}
