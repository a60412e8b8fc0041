//! The variations of the exercise, and the explanation of their findings.

use recoup_check::Ownership;
use recoup_model::{
    cluster::objects::ObjectRef,
    plan::from_suite::load,
    record::event::Event,
    result::{TrialOutcome, Verdict},
};
use serde_json::json;

use crate::{
    lab::RecordedLab,
    programs::{BY_NAME, HALF_RESIZE},
};

const LOST: &str = "widgets-scale-size-delete-configmaps-a-copy-2-1-lost";

fn lab(only: &[&str]) -> RecordedLab {
    let mut lab = RecordedLab::new(HALF_RESIZE, only);
    lab.has_samples = true;
    lab
}

#[test]
fn a_symptom_that_needs_a_change_is_found_explained_and_replayed() {
    let mut lab = lab(&[LOST]);
    let result = lab.check();
    let finding = &result.findings[0];
    assert_eq!(finding.name, "stale-configmaps-after-interrupted-write");
    assert!(finding.evidence.contains("the change of widgets/a-copy"), "{}", finding.evidence);
    assert_eq!(finding.writes[0].with_fault, "delete configmaps a-copy: applied, no response");
    assert_eq!(finding.writes[1].without_fault, "patch configmaps a-copy-disk");
    assert_eq!(result.with(TrialOutcome::Harmful).next().unwrap().request, "delete configmaps");
    let replay = load("replay.yaml", &lab.files[&finding.name]).unwrap();
    assert_eq!(replay[0].steps, lab.plan(&finding.experiment).steps);
    assert_eq!(replay[0].probes, lab.plan(&finding.experiment).probes);
}

#[test]
fn an_object_that_is_replaced_while_a_watch_is_down_must_be_handled() {
    let mut lab = RecordedLab::new(BY_NAME, &["widgets-again-watch-widgets-expired-replaced"]);
    lab.has_samples = true;
    let result = lab.check();
    let finding = &result.findings[0];
    assert_eq!(finding.name, "missing-configmaps-after-expired-watch");
    let rule = &json!(lab.plan(&finding.experiment).steps)[0]["requests"];
    assert_eq!(rule["match"]["fromAction"], 2);
    assert_eq!(rule["for"], "10s");
}

#[test]
fn a_variation_that_fails_without_a_fault_gives_no_finding_and_no_pass() {
    let mut lab = lab(&[LOST]);
    lab.experiments.retain(|id, _| !id.starts_with("control/"));
    let result = lab.check();
    assert!(result.findings.is_empty());
    assert_eq!(result.verdict(), Verdict::Inconclusive);
}

#[test]
fn every_fault_type_comes_before_the_first_variation() {
    let mut lab = lab(&[]);
    lab.check();
    let place = |id: &str| lab.plans.iter().position(|plan| plan.id == id).unwrap();
    assert!(place("check/drain") < place("learn/widgets-scale-size-trying"));
    assert!(place("learn/widgets-scale-size-trying") < place("check/watch-widgets-401"));
}

#[test]
fn nothing_is_varied_on_a_foreign_cluster() {
    let mut lab = lab(&[]);
    lab.ownership = Ownership::Foreign;
    lab.copy("learn/requests", "learn/objects");
    let result = lab.check();
    assert!(!result.trials.is_empty() && result.trials.iter().all(|trial| !trial.id.contains("scale")));
}

#[test]
fn the_control_of_a_finding_verifies_that_the_expected_objects_persist() {
    let mut lab = lab(&[LOST]);
    lab.check();
    let lingering = lab.plans.iter().filter(|plan| plan.screening.is_some_and(|screening| screening.lingers));
    assert_eq!(
        Vec::from_iter(lingering.map(|plan| plan.id.clone())),
        [format!("control/{LOST}-stale-configmaps-1")]
    );
}

#[test]
fn a_misspelt_trial_of_a_variation_is_a_problem() {
    let result = lab(&[LOST, "widgets-scale-size-lots"]).check();
    assert!(result.problem.unwrap().contains("widgets-scale-size-lots selects no trial"));
}

#[test]
fn what_a_variation_leaves_of_a_copy_may_change() {
    let mut lab = lab(&[LOST]);
    lab.check();
    assert!(
        json!(lab.plan(&format!("check/{LOST}")).assertions).to_string().contains("configmaps/data-a-copy-1")
    );
}

#[test]
fn a_duplicate_that_first_appears_in_a_variation_is_reported() {
    let mut lab = lab(&[LOST]);
    let runs = lab.experiments.iter_mut().filter(|(id, _)| id.starts_with("learn/widgets-scale-size"));
    for record in runs.flat_map(|(_, records)| records) {
        let Event::ObjectsListed { objects, .. } = &mut record.event else { continue };
        let child = objects.iter().find(|(object, _)| object.name == "a-copy-disk");
        if let Some((object, digest)) = child {
            objects.insert(ObjectRef { name: "duplicate".to_owned(), ..object.clone() }, digest.clone());
        }
    }
    let result = lab.check();
    assert!(result.doubts.iter().any(|reason| reason.contains("widgets/a-copy")), "{:?}", result.doubts);
}
