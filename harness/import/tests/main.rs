//! Tests that files of the three tools become valid suites, and that every untranslated part is reported.
#![expect(clippy::unwrap_used, reason = "test helpers fail by panicking")]

mod chaos_toolkit;
mod krkn;
mod powerfulseal;

use recoup_import::{Options, Translation, translate};
use recoup_model::plan::{Plan, from_suite::load};
use serde_json::{Value, json};

fn import(text: &str) -> Translation {
    let values = [("address".to_owned(), "http://shop.example.com".to_owned())].into();
    translate("theirs.yaml", text, &Options { values, suite_file: "ours.yaml".to_owned() }).unwrap()
}

/// Returns the plans of a file that must be translated completely.
fn plans(text: &str) -> Vec<Plan> {
    let translation = import(text);
    assert_eq!(translation.untranslated, [], "{}", translation.suite);
    load("ours.yaml", &translation.suite).unwrap()
}

/// Returns the steps of a file's first plan.
fn steps(text: &str) -> Value {
    json!(plans(text)[0].steps)
}

/// Returns the line numbers of the untranslated parts.
fn lines(translation: &Translation) -> Vec<usize> {
    translation.untranslated.iter().map(|one| one.line).collect()
}

#[test]
fn a_file_of_no_known_tool_is_rejected() {
    for text in ["", "kind: Pod", "[1, 2]", "a: ["] {
        assert!(translate("f", text, &Options::default()).is_err(), "{text}");
    }
}

#[test]
fn no_text_of_the_original_can_add_a_step() {
    let name = "x\n    - name: more\n      steps: [pause: {on: worker, for: 1h}]";
    let probe = json!({ "probeHTTP": { "target": { "url": "http://a" }, "body": name } });
    let translation =
        import(&json!({ "scenarios": [{ "name": name, "steps": [probe], name: 1 }] }).to_string());
    let plans = load("ours.yaml", &translation.suite).unwrap();
    assert_eq!((plans.len(), json!(plans[0].steps)), (1, json!([{ "wait": "10s" }])));
}

#[test]
fn a_file_that_is_not_translated_is_rejected_with_its_tool_and_the_closest_step() {
    let mesh = "apiVersion: chaos-mesh.org/v1alpha1";
    let litmus = "apiVersion: litmuschaos.io/v1alpha1";
    for (head, rest, tool, step) in [
        (mesh, "kind: NetworkChaos\nspec: {action: partition}", "Chaos Mesh", "`drop`"),
        (mesh, "kind: Schedule\nspec: {podChaos: {action: pod-kill}}", "Chaos Mesh", "`killPods`"),
        (mesh, "kind: TimeChaos", "Chaos Mesh", "no step matches TimeChaos"),
        (litmus, "spec: {experiments: [{name: pod-delete}]}", "Litmus", "`killPods`"),
        ("hog-type: cpu", "", "krkn's hog scenarios", "`limit`"),
    ] {
        let error = translate("f", &format!("{head}\n{rest}"), &Options::default()).unwrap_err().to_string();
        assert!(error.contains(tool) && error.contains(step), "{error}");
    }
}
