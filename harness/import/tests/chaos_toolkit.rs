use serde_json::json;

use super::{import, lines, plans};

const EXPERIMENT: &str = r#"title: The shop responds without a pod
configuration: {address: {type: env, key: SHOP}, space: shop}
secrets: {shop: {token: {type: env, key: SHOP_TOKEN}, inline: s3cret}}
steady-state-hypothesis:
  probes:
    - type: probe
      name: responds
      tolerance: [200, 202]
      provider: {type: http, url: "${address}/up", timeout: [1, 2], headers: {Authorization: "Bearer ${token}"}}
method:
  - type: action
    provider: {type: python, module: chaosk8s.pod.actions, func: terminate_pods, arguments: {ns: "${space}", qty: 2}}
    pauses: {after: 4}
"#;

#[test]
fn the_hypothesis_is_a_budget_after_the_method() {
    let plan = plans(EXPERIMENT).remove(0);
    assert_eq!(
        json!(plan.steps),
        json!([{ "killPods": { "of": { "namespace": "shop" }, "count": 2, "ownGrace": true } }, { "wait": "4s" }])
    );
    assert_eq!(json!(plan.milestones)[0]["within"], "7s");
    let http = &json!(plan.declared)["responds"]["http"];
    assert_eq!(http["url"], "http://shop.example.com/up");
    assert_eq!(http["headers"]["Authorization"], json!({ "env": "SHOP_TOKEN", "prefix": "Bearer " }));
}

#[test]
fn two_values_are_a_range_and_three_a_set() {
    let statuses =
        |text: &str| json!(plans(text)[0].declared)["responds"]["http"]["expect"]["status"].clone();
    assert_eq!(statuses(EXPERIMENT), json!([200, 201, 202]));
    assert_eq!(statuses(&EXPERIMENT.replace("202]", "204, 301]")), json!([200, 204, 301]));
}

#[test]
fn neither_the_environment_nor_a_secret_is_read() {
    for name in ["${token}", "${inline}", "${PATH}"] {
        let translation = import(&EXPERIMENT.replace("${address}/up", &format!("http://a/{name}")));
        assert_eq!(lines(&translation), [9]);
        assert!(
            !translation.suite.contains("s3cret") && translation.suite.contains("--set"),
            "{}",
            translation.suite
        );
    }
}

#[test]
fn a_pattern_of_names_leaves_the_fault_out_and_controls_are_listed() {
    assert_eq!(import(&EXPERIMENT.replace("qty: 2", "name_pattern: canary")).experiments, 0);
    assert_eq!(lines(&import(&format!("{EXPERIMENT}controls: [{{name: tracing}}]\n"))), [14]);
}

#[test]
fn a_drain_spares_local_storage_and_is_over_when_its_pods_are_gone() {
    let drain = |arguments| {
        EXPERIMENT.replace("terminate_pods", "drain_nodes").replace(r#"ns: "${space}", qty: 2"#, arguments)
    };
    let plan = json!(plans(&drain("name: w1, timeout: 30"))[0]);
    assert_eq!(
        plan["steps"][0]["drain"],
        json!({ "on": { "node": "w1" }, "within": "30s", "emptyDir": "keep" })
    );
    assert_eq!(plan["steps"][1]["waitFor"]["milestone"], plan["milestones"][0]["name"]);
    assert_eq!([&plan["milestones"][0]["when"], &plan["milestones"][1]["within"]], ["gone", "37s"]);
    let one = drain(
        "label_selector: node-role.kubernetes.io/worker, count: 1, delete_pods_with_local_storage: true",
    );
    assert_eq!(
        json!(plans(&one)[0].steps)[0]["drain"],
        json!({ "on": "worker", "within": "2m", "emptyDir": "evict" })
    );
    assert_eq!(import(&one.replace("count: 1, ", "")).experiments, 0, "Chaos Toolkit drains all workers");
}
