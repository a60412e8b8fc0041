//! The learning phase of a check, and the trials that it plans.

use recoup_check::Ownership;
use recoup_model::{
    faults::Step,
    result::Verdict,
    suite::{ApplicationFile, Assertion, SetupStep},
    time::Span,
};
use serde_json::json;

use crate::{
    apps::{CORRECT_LEADER, CUT_OFF, DUPLICATE, FLAKY, RecordedApp, SINGLETON, SLOW_OPERATOR},
    environment::RecordedEnvironment,
};

/// The steps of all trials, as JSON.
fn steps(environment: &RecordedEnvironment) -> String {
    let trials = environment.plans.iter().filter(|plan| plan.id.starts_with("check/"));
    trials.map(|plan| json!(plan.steps).to_string()).collect()
}

fn checked(app: RecordedApp) -> RecordedEnvironment {
    let mut environment = RecordedEnvironment::new(app, &[]);
    environment.check();
    environment
}

#[test]
fn on_a_foreign_cluster_the_exercise_is_only_proposed_and_no_empty_dir_is_deleted() {
    let mut environment = RecordedEnvironment::new(DUPLICATE, &[]);
    environment.ownership = Ownership::Foreign;
    environment.copy("learn/requests", "learn/objects");
    assert_eq!(environment.check().problem, None);
    assert!(
        environment.plans.iter().all(|plan| !plan.first_pass.is_some_and(|first_pass| first_pass.shortcuts))
    );
    assert!(
        environment.plans.iter().flat_map(|plan| &plan.steps).all(|step| !matches!(step, Step::Exercise(_)))
    );
    assert!(steps(&checked(DUPLICATE)).contains("drain") && !steps(&environment).contains("drain"));
    let file = ApplicationFile::load("app.yaml", &environment.files["e06"]).unwrap();
    assert_eq!(file.spec.exercise.unwrap()[0].title(), "the creation of e06/widgets.e06.example.com/a-copy");
}

#[test]
fn only_watched_kinds_are_exercised() {
    let steps = steps(&checked(DUPLICATE));
    assert!(steps.contains("a-copy") && !steps.contains("certificates") && !steps.contains("issuers"));
}

#[test]
fn a_singleton_is_changed_instead_of_copied() {
    let steps = steps(&checked(SINGLETON));
    assert!(steps.contains(r#""with":{"spec":{"size":2}}"#) && !steps.contains("copy"));
}

#[test]
fn a_transient_state_is_not_expected() {
    let steps = steps(&checked(SLOW_OPERATOR));
    assert!(steps.contains(r#"".status.phase":"Ready""#) && !steps.contains("Provisioning"), "{steps}");
}

#[test]
fn runs_without_faults_that_disagree_prevent_a_pass() {
    let result = RecordedEnvironment::new(FLAKY, &[]).check();
    assert_eq!(result.verdict(), Verdict::Inconclusive);
    assert!(result.problem.unwrap().contains("behaves inconsistently without faults"));
}

#[test]
fn a_request_that_hangs_gets_504_after_34_seconds() {
    let environment = checked(DUPLICATE);
    let mut rules =
        environment.plans.iter().flat_map(|plan| &plan.steps).map(|step| json!(step)["requests"].clone());
    assert!(rules.any(|rule| rule["delay"] == "34s" && rule["answer"] == 504));
    assert!(!steps(&environment).contains("never"));
}

#[test]
fn the_time_for_a_takeover_follows_from_the_lease() {
    let allowed = |lease_seconds: u32| {
        let mut environment = RecordedEnvironment::new(CORRECT_LEADER, &["restart"]);
        environment.lease_seconds = lease_seconds;
        environment.check();
        let limits =
            environment.plan("check/restart").assertions.iter().filter_map(|assertion| match assertion {
                Assertion::Resumes(resumes) => Some(resumes.within),
                _ => None,
            });
        limits.min().unwrap()
    };
    assert!(allowed(137).0 > allowed(15).0 + Span::seconds(115).0);
}

#[test]
fn a_renewal_that_hangs_is_checked_for_two_leaders() {
    let environment = checked(CORRECT_LEADER);
    let expected = Assertion::NoWritesWithoutLease("kube-system/lock".to_owned());
    assert!(environment.plan("check/leader-hanging").assertions.contains(&expected));
}

/// Prepares the check of an operator that sends no requests, with a Role that grants `verb` to `account`.
fn cut_off(account: &str, verb: &str) -> RecordedEnvironment {
    let mut environment = RecordedEnvironment::new(CUT_OFF, &["restart"]);
    let SetupStep::Apply(apply) = &mut environment.file.spec.setup[0] else { panic!("no manifests") };
    let version = "rbac.authorization.k8s.io/v1";
    let metadata = json!({"name": "gadgets", "namespace": "gadgets"});
    apply.objects[0]["spec"]["template"]["spec"]["serviceAccountName"] = json!("operator");
    apply.objects.push(json!({
        "apiVersion": version, "kind": "Role", "metadata": metadata,
        "rules": [{"apiGroups": ["example.com"], "resources": ["gadgets"], "verbs": [verb]}],
    }));
    apply.objects.push(json!({
        "apiVersion": version, "kind": "RoleBinding", "metadata": metadata,
        "roleRef": {"kind": "Role", "name": "gadgets"},
        "subjects": [{"kind": "ServiceAccount", "name": account}],
    }));
    environment
}

#[test]
fn a_controller_that_never_reaches_the_api_does_not_pass() {
    let result = cut_off("operator", "watch").check();
    assert_eq!(result.verdict(), Verdict::Inconclusive);
    assert!(result.inconclusive_reasons[0].contains("watches nothing"), "{result:?}");
}

#[test]
fn an_application_that_need_not_watch_passes_without_a_request() {
    assert_eq!(cut_off("operator", "get").check().verdict(), Verdict::Pass);
    assert_eq!(cut_off("another", "watch").check().verdict(), Verdict::Pass);
    let mut declared = cut_off("operator", "watch");
    declared.file.spec.exercise = Some(Vec::new());
    assert_eq!(declared.check().verdict(), Verdict::Pass);
}
