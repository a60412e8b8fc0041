//! The `exercise` step: validation of its actions, and the differences that it detects.

use std::{hash::RandomState, sync::LazyLock};

use recoup_model::{
    cluster::{
        digest::{Digest, Listing},
        redaction::Redaction,
    },
    faults::{ExerciseAction, Listings},
    plan::from_suite::load,
    yaml::parse,
};
use serde_json::{Value, json};

fn listing(objects: &[(&str, Value)]) -> Listing {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    let redaction = Redaction { key: &KEY, pods: &[], expected: &[] };
    objects
        .iter()
        .map(|(name, object)| (name.parse().expect("a name"), Digest::of(object, redaction)))
        .collect()
}

fn differences(action: &str, before: &Listing, now: &Listing) -> Vec<String> {
    let action: ExerciseAction = parse("action", action).expect("an action");
    let first = listing(&[("a/configmaps/old", json!({}))]);
    action.differences(Listings { first: &first, before, now }).iter().map(ToString::to_string).collect()
}

#[test]
fn objects_that_are_duplicated_stale_or_recreated_are_differences() {
    let action = "{patch: {object: a/widget/b, with: {}}, expect: {created: {a/configmaps: 1}, \
                  fields: {a/widget/b: {.status.size: 2}}, sameUid: [a/configmaps/b]}}";
    let state = |size: u32, uid: &str, second: &str| {
        let widget = json!({"status": {"size": size}});
        let map = json!({"metadata": {"uid": uid}});
        listing(&[("a/widget/b", widget), ("a/configmaps/b", map), (second, json!({}))])
    };
    let before = state(1, "x", "a/configmaps/old");
    assert_eq!(differences(action, &before, &state(2, "x", "a/configmaps/old")), [""; 0]);
    let expected = [
        "a/configmaps has 2 new objects (b, c), but should have 1",
        ".status.size of a/widget/b is 1, but should be 2",
        "a/configmaps/b was deleted and recreated",
    ];
    assert_eq!(differences(action, &before, &state(1, "y", "a/configmaps/c")), expected);
}

#[test]
fn a_deleted_object_must_go_away() {
    let stuck = listing(&[("a/widget/b", json!({"metadata": {"finalizers": ["example.com/clean"]}}))]);
    let found = differences("delete: a/widget/b", &stuck, &stuck);
    assert_eq!(found, ["a/widget/b still exists, with the finalizers example.com/clean"]);
    assert_eq!(differences("delete: a/widget/b", &stuck, &Listing::new()), [""; 0]);
}

#[test]
fn an_object_that_its_controller_has_replaced_counts_as_deleted() {
    let child =
        |uid: &str| listing(&[("a/pods/b", json!({"metadata": {"uid": uid, "finalizers": ["a/b"]}}))]);
    assert_eq!(differences("delete: a/pods/b", &child("old"), &child("new")), [""; 0]);
}

#[test]
fn an_exercise_deletes_only_what_it_has_caused_or_brings_back() {
    let suite = |later: &str| {
        let copy = "{copy: {of: a/widget/a, name: b}, expect: {fields: {a/pods/b: {.spec.a: 1}}}}";
        let actions = format!("[{copy}, {later}]");
        let variants = format!("[{{name: default, steps: [{{exercise: {{actions: {actions}}}}}]}}]");
        let spec = format!("{{hypothesis: h, profile: single, variants: {variants}}}");
        load(
            "a.yaml",
            &format!("apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: a/b}}\nspec: {spec}\n"),
        )
    };
    assert!(suite("{delete: a/pods/b}, {delete: a/widget/b}").is_ok());
    assert!(suite("{delete: a/widget/a}, {copy: {of: a/widget/a, name: a}}").is_ok());
    assert!(suite("{copy: {of: a/widget/a, name: a}}").is_err());
    assert!(
        suite("{delete: a/widget/a}")
            .unwrap_err()
            .to_string()
            .contains("no earlier action creates a/widget/a")
    );
}

#[test]
fn slowness_explains_an_object_that_is_missing_or_still_there_but_no_duplicate() {
    let count = |found: usize, expected| recoup_model::faults::Difference::Count {
        of: serde_json::from_value(serde_json::json!("a/configmaps")).unwrap(),
        found: vec!["b".to_owned(); found],
        wanted: expected,
    };
    assert_eq!([count(0, 1), count(1, 0), count(2, 1)].map(|one| one.may_be_lateness()), [true, true, false]);
}
