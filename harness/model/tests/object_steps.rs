//! Steps that change API objects: the actions that they build, and the cases that they reject.

use recoup_model::{
    action::{KubeProxyMode, NodeAction},
    actions::{Action, ApiAction, ApiReport, Found, MARK, Rendered},
    faults::{Injection, InjectionError, Site, Step},
    plan::{from_suite::load, requirements::requirements},
    yaml::parse,
};
use serde_json::{Value, json};

use crate::bad_suites::{VALID_SUITE, problems};

fn inject(step: &str, found: impl IntoIterator<Item = Found>) -> Result<Injection, InjectionError> {
    let found: Vec<ApiReport> =
        found.into_iter().map(|found| ApiReport { found, ..ApiReport::default() }).collect();
    let site = Site { found: &found, mark: "m", ..Site::default() };
    parse::<Step>("f", step)
        .expect("a valid step")
        .fault()
        .build_injections(&site)
        .map(|mut all| all.remove(0).1)
}

fn found(now: Option<Value>, after: Option<Value>) -> Found {
    Found { namespaced: Some(true), now, after }
}

const TWO: &str = "apply: {objects: [{apiVersion: v1, kind: Service, metadata: {name: a}}, \
                   {apiVersion: v1, kind: Service, metadata: {name: b}}]}";

#[test]
fn an_object_that_exists_is_used_if_it_matches_and_never_gets_an_undo() {
    let same = || found(Some(json!({ "spec": 1 })), None);
    let injection = inject(TWO, [same(), found(None, None)]).unwrap();
    assert_eq!(injection.undo.iter().map(Action::name).collect::<Vec<_>>(), ["removing default/Service/b"]);
    let Action::Api(ApiAction::Create { manifest, .. }) = &injection.actions[0] else { panic!() };
    assert_eq!(manifest["metadata"]["labels"][MARK], "m");
    assert!(
        inject(TWO, [same(), same()]).err().unwrap().full_message().contains("all objects exist already")
    );
    let other = found(Some(json!({ "spec": 1 })), Some(json!({ "spec": 2 })));
    assert!(
        inject(TWO, [other, found(None, None)])
            .err()
            .unwrap()
            .full_message()
            .contains("default/Service/a exists and differs")
    );
}

#[test]
fn a_custom_resource_follows_its_definition_and_gets_its_scope_from_it() {
    let widget = "{apiVersion: example.com/v1, kind: Widget, metadata: {name: w}}";
    let definition = "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: d}, \
                      spec: {group: example.com, names: {kind: Widget}, scope: Cluster}}";
    let global = Found { namespaced: Some(false), ..Found::default() };
    let injection =
        inject(&format!("apply: {{objects: [{widget}, {definition}]}}"), [global, Found::default()]);
    let names: Vec<String> = injection.unwrap().actions.iter().map(Action::name).collect();
    assert_eq!(
        names[..2],
        ["creating CustomResourceDefinition.apiextensions.k8s.io/d", "creating Widget.example.com/w"]
    );
    let alone =
        inject(&format!("apply: {{objects: [{widget}]}}"), [Found::default()]).err().unwrap().full_message();
    assert!(alone.contains("apply its CustomResourceDefinition"), "{alone}");
}

#[test]
fn nothing_is_deleted_that_cannot_be_restored() {
    for kind in ["Namespace", "PersistentVolumeClaim", "CustomResourceDefinition"] {
        let rejected = inject("delete: {object: x/a}", [found(Some(json!({ "kind": kind })), None)])
            .err()
            .unwrap()
            .full_message();
        assert!(rejected.contains("cannot be restored"), "{rejected}");
    }
}

#[test]
fn a_step_that_would_change_nothing_is_no_fault() {
    let two = Some(json!({ "spec": { "replicas": 2 } }));
    let rejected = inject("scale: {object: s/deploy/web, replicas: 2}", [found(two.clone(), two)])
        .err()
        .unwrap()
        .full_message();
    assert!(rejected.contains("already scaled to 2"), "{rejected}");
}

#[test]
fn the_mode_of_kube_proxy_that_a_release_changed_is_restored_and_other_settings_stay() {
    let undo =
        ApiAction::in_place_of(&NodeAction::ProxyModeRestore { mode: KubeProxyMode::Nftables }).unwrap();
    let [ApiAction::Restore { change, .. }, ApiAction::Remove { object, .. }] = &undo[..] else {
        panic!("{undo:?}")
    };
    let daemons = |name: &str| {
        let volumes = json!([{ "name": "kube-proxy", "configMap": { "name": name, "defaultMode": 420 } }, { "name": "lib" }]);
        json!({ "spec": { "template": { "spec": { "volumes": volumes } } } })
    };
    assert_eq!(change.revert(&daemons(&object.name)), daemons("kube-proxy"));
    assert!(!change.is_in(&daemons("their-own")));
}

#[test]
fn only_echo_pods_have_a_predicted_replacement() {
    let has_budget = |settings: &str| {
        let text = format!(
            "{}  milestones: [{{name: m, when: replaced}}]\n  variants: [{{name: a, steps: [killPods: {settings}]}}]\n",
            "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {name: a/b}\nspec:\n  hypothesis: h\n  profile: ha\n"
        );
        load("f", &text).unwrap()[0].milestones[0].within.is_some()
    };
    assert!(has_budget("{count: 1}") && !has_budget("{count: 1, of: {namespace: shop}}"));
}

#[test]
fn a_lease_of_the_user_needs_no_second_control_plane() {
    let text = "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {name: a/b}\nspec:\n  hypothesis: h\n  profile: single
  streams: {operator: {lease: shop/lock}}
  milestones: [{name: m, when: {newHolder: operator}, within: 20s}]
  variants: [{name: a, steps: [killPods: {of: {holderOf: operator}}]}]";
    assert_eq!(requirements(&load("f", text).unwrap()[0]).control_planes, 0);
}

#[test]
fn paths_are_relative_to_the_suite() {
    let text =
        VALID_SUITE.replace("  profile:", "  setup: [apply: {files: [deploy/, /etc/a.yaml]}]\n  profile:");
    let mut plan = load("tests/chaos/a.yaml", &text).unwrap().remove(0);
    assert_eq!(plan.applies_mut().next().unwrap().files, ["./tests/chaos/deploy", "/etc/a.yaml"]);
}

#[test]
fn wrong_steps_are_rejected_with_their_field() {
    for (step, expected) in [
        ("waitFor: {milestone: nothing}", "waitFor.milestone: unknown milestone"),
        ("drain: {on: worker, for: 10s, within: 20s}", "drain.within: must not be longer"),
        ("patch: {object: web, with: {}}", "NAMESPACE/KIND/NAME"),
        ("killPods: {count: 1, signal: STOP}", "STOP needs `for`"),
        ("cordon: {on: {nodeOf: {deployment: web}}}", "on.nodeOf: `namespace` is required"),
        ("killPods: {of: {holderOf: nobody}}", "is neither a `lease` stream nor"),
        ("apply: {objects: [{kind: Pod}]}", "objects[0]: this is not a Kubernetes manifest"),
    ] {
        let found = problems(&[("- signal:", &format!("- {step}\n        - signal:"))]);
        assert!(found.contains(expected), "{step}: {found}");
    }
}

#[test]
fn the_holder_of_a_stream_is_that_of_its_lease() {
    let text = VALID_SUITE.replace("  profile:", "  streams: {operator: {lease: shop/lock}}\n  profile:");
    let text = text
        .replace("- signal:", "- pause: {on: {nodeOf: {holderOf: operator}}, for: 5s}\n        - signal:");
    let target = load("f", &text).unwrap()[0].steps[0].on().unwrap().to_string();
    assert_eq!(target, "the node of the pod that holds the Lease shop/lock");
}

fn manifest(version: &str, kind: &str, name: &str, hook: &str) -> Value {
    json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name, "annotations": { "helm.sh/hook": hook } } })
}

fn names(actions: &[Action]) -> Vec<String> {
    actions.iter().map(Action::name).collect()
}

#[test]
fn manifests_have_helms_order_without_delete_hooks_and_a_gateway_is_a_custom_resource() {
    let objects = json!([
        manifest("gateway.networking.k8s.io/v1", "Gateway", "4", ""),
        manifest("apps/v1", "Deployment", "3", ""),
        manifest("batch/v1", "Job", "uninstaller", "pre-delete, test"),
        manifest("v1", "Secret", "2", "pre-upgrade, pre-install"),
        manifest("v1", "ServiceAccount", "1", ""),
    ]);
    let undo = inject(&format!("apply: {{objects: {objects}}}"), vec![found(None, None); 5]).unwrap().undo;
    assert_eq!(names(&undo).iter().filter_map(|name| name.rsplit('/').next()).collect::<String>(), "1234");
}

#[test]
fn the_default_account_is_patched_and_restored() {
    let step = "apply: {objects: [{apiVersion: v1, kind: ServiceAccount, metadata: {name: default}}]}";
    let injection = inject(step, [found(Some(json!({})), Some(json!({ "imagePullSecrets": [] })))]).unwrap();
    assert_eq!(names(&injection.undo), ["restoring default/ServiceAccount/default"]);
}

#[test]
fn helm_gets_no_chart_of_which_an_object_or_the_release_exists() {
    let undos = |has_release, existing: &[&str]| {
        let manifests =
            [("app", ""), ("first", "pre-install"), ("last", "pre-delete")].map(|(name, hook)| {
                (
                    manifest("v1", "Secret", name, hook),
                    found(existing.contains(&name).then(|| json!({})), None),
                )
            });
        let rendered = Rendered { manifests: manifests.into(), has_release, refusal: None };
        let found = [ApiReport { rendered, ..ApiReport::default() }];
        let site = Site { found: &found, mark: "m", phase: 1, is_setup: true, ..Site::default() };
        let step = parse::<Step>("f", "apply: {helm: {chart: ./c, release: r}}").unwrap();
        step.fault()
            .build_injection(&site)
            .map_err(|error| error.full_message())
            .map(|injection| names(&injection.undo))
    };
    assert_eq!(undos(false, &[]).unwrap(), ["uninstalling the release default/r"]);
    assert_eq!(undos(false, &["first"]).unwrap(), ["removing default/Secret/app"]);
    assert!(undos(false, &["app"]).unwrap().is_empty(), "no install hook runs against a live installation");
    assert!(undos(true, &["app"]).unwrap().is_empty());
    assert!(undos(true, &[]).unwrap_err().contains("recoup does not modify it"));
}

#[test]
fn manifests_are_read_as_kubectl_reads_them() {
    let read = |text| recoup_model::yaml::parse_manifests("f", text, |_| Ok::<(), String>(()));
    assert_eq!(
        read("a:\n  b: \"goes\n  on\nand on\"\n").unwrap(),
        [json!({ "a": { "b": "goes on and on" } })]
    );
    assert_eq!(read("a: 1\na: 2\n").unwrap(), [json!({ "a": 2 })]);
    assert!(read("a: \"open\nb: 1\n").is_err());
}

#[test]
fn a_section_with_only_comments_is_like_none() {
    for section in ["probes", "workload", "streams", "flags", "setup", "expects", "probes:\n    api"] {
        let text = VALID_SUITE.replace("  profile:", &format!("  {section}:\n    # nothing\n  profile:"));
        assert_eq!(load("f", &text).unwrap(), load("f", VALID_SUITE).unwrap(), "{section}");
    }
}
