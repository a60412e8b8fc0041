//! The variations of the exercise, and the explanation of their findings.

use recoup_check::{ExperimentRun, Ownership};
use recoup_model::{
    cluster::{digest::Digest, objects::ObjectRef},
    plan::from_suite::load,
    record::event::Event,
    result::{ExperimentResult, ReasonKind, TrialOutcome, Verdict},
};
use serde_json::json;

use crate::{
    apps::{BY_NAME, HALF_RESIZE},
    environment::RecordedEnvironment,
};

const LOST: &str = "widgets-scale-size-delete-configmaps-a-copy-2-1-lost";

fn environment(only: &[&str]) -> RecordedEnvironment {
    let mut environment = RecordedEnvironment::new(HALF_RESIZE, only);
    environment.has_samples = true;
    environment
}

#[test]
fn a_symptom_that_needs_a_change_is_found_explained_and_replayed() {
    let mut environment = environment(&[LOST]);
    let result = environment.check();
    let finding = &result.findings[0];
    assert_eq!(finding.name, "stale-configmaps-after-interrupted-write");
    assert!(finding.evidence.contains("the change of widgets/a-copy"), "{}", finding.evidence);
    assert_eq!(finding.writes[0].with_fault, "delete configmaps a-copy: applied, no response");
    assert_eq!(finding.writes[1].without_fault, "patch configmaps a-copy-disk");
    assert_eq!(result.with(TrialOutcome::Failed).next().unwrap().request, "delete configmaps");
    let replay = load("replay.yaml", &environment.files[&finding.name]).unwrap();
    assert_eq!(replay[0].steps, environment.plan(&finding.experiment).steps);
    assert_eq!(replay[0].probes, environment.plan(&finding.experiment).probes);
}

#[test]
fn an_object_that_is_replaced_while_a_watch_is_down_must_be_handled() {
    let mut environment =
        RecordedEnvironment::new(BY_NAME, &["widgets-again-watch-widgets-expired-replaced"]);
    environment.has_samples = true;
    let result = environment.check();
    let finding = &result.findings[0];
    assert_eq!(finding.name, "missing-configmaps-after-expired-watch");
    let rule = &json!(environment.plan(&finding.experiment).steps)[0]["requests"];
    assert_eq!(rule["match"]["fromAction"], 2);
    assert_eq!(rule["for"], "10s");
}

#[test]
fn a_variation_that_fails_without_a_fault_gives_no_finding_and_no_pass() {
    let mut environment = environment(&[LOST]);
    environment.experiments.retain(|id, _| !id.starts_with("control/"));
    let result = environment.check();
    assert!(result.findings.is_empty());
    assert_eq!(result.verdict(), Verdict::Inconclusive);
}

#[test]
fn every_fault_type_comes_before_the_first_variation() {
    let mut environment = environment(&[]);
    environment.check();
    let place = |id: &str| environment.plans.iter().position(|plan| plan.id == id).unwrap();
    assert!(place("check/drain") < place("learn/widgets-scale-size-trying"));
    assert!(place("learn/widgets-scale-size-trying") < place("check/watch-widgets-401"));
}

#[test]
fn nothing_is_varied_on_a_foreign_cluster() {
    let mut environment = environment(&[]);
    environment.ownership = Ownership::Foreign;
    environment.copy("learn/requests", "learn/objects");
    let result = environment.check();
    assert!(!result.trials.is_empty() && result.trials.iter().all(|trial| !trial.id.contains("scale")));
}

#[test]
fn the_control_of_a_finding_verifies_that_the_expected_objects_persist() {
    let mut environment = environment(&[LOST]);
    environment.check();
    let lingering =
        environment.plans.iter().filter(|plan| plan.first_pass.is_some_and(|first_pass| first_pass.lingers));
    assert_eq!(
        Vec::from_iter(lingering.map(|plan| plan.id.clone())),
        [format!("control/{LOST}-stale-configmaps-1")]
    );
}

#[test]
fn a_misspelt_trial_of_a_variation_is_a_problem() {
    let result = environment(&[LOST, "widgets-scale-size-lots"]).check();
    assert!(result.problem.unwrap().contains("widgets-scale-size-lots selects no trial"));
}

#[test]
fn what_a_variation_leaves_of_a_copy_may_change() {
    let mut environment = environment(&[LOST]);
    environment.check();
    assert!(
        json!(environment.plan(&format!("check/{LOST}")).assertions)
            .to_string()
            .contains("configmaps/data-a-copy-1")
    );
}

#[test]
fn a_duplicate_that_first_appears_in_a_variation_is_reported() {
    let mut environment = environment(&[LOST]);
    // The confirmation of a failed trial would report the duplicate too.
    environment.experiments.remove(&format!("check/{LOST}"));
    let runs =
        environment.experiments.iter_mut().filter(|(id, _)| id.starts_with("learn/widgets-scale-size"));
    for record in runs.flat_map(|(_, records)| records) {
        let Event::Exercised { changed: objects, .. } = &mut record.event else { continue };
        // The original gets one child, and its copy gets two.
        for (owner, child) in [("a", "a-1"), ("a-copy", "a-copy-1"), ("a-copy", "a-copy-2")] {
            let found =
                objects.iter().find(|(object, _)| object.name == owner && object.kind.starts_with("widgets"));
            let Some((object, digest)) = found else { continue };
            let digest = Digest { owners: vec![digest.uid.clone()], ..Digest::default() };
            objects.insert(ObjectRef { name: child.to_owned(), ..object.clone() }, digest);
        }
    }
    let result = environment.check();
    assert!(
        result.inconclusive_reasons.iter().any(|reason| reason.contains("a-copy owned 2 widgets")),
        "{:?}",
        result.inconclusive_reasons
    );
}

#[test]
fn selecting_a_fault_type_warns_that_variations_are_not_tested() {
    let warns = |only: &[&str]| {
        environment(only).check().caveats.iter().any(|caveat| caveat.contains("--only variations"))
    };
    assert!(warns(&["lost-responses"]));
    assert!(!warns(&["lost-responses", "variations"]) && !warns(&[LOST]));
}

#[test]
fn a_required_variation_that_fails_while_it_is_learned_prevents_a_pass() {
    let mut environment = environment(&[LOST]);
    environment.overrides.insert("learn/widgets-scale-size-trying".into(), |cluster| {
        let result = ExperimentResult::because(ReasonKind::Application.of("").failed("the operator crashed"));
        ExperimentRun::new(result, Vec::new(), cluster)
    });
    let result = environment.check();
    let trial = result.with(TrialOutcome::Unmeasured).next().unwrap();
    assert_eq!(
        (&*trial.id, &*trial.detail),
        ("check/widgets-scale-size", "without any fault, the operator crashed")
    );
}
