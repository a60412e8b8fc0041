//! Streams that a suite declares.

use recoup_judge::analysis::{outage::outages, timeline::Series};
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observed},
    record::event::Sample,
    result::Verdict,
    streams::{self, ObjectState, Streams},
    time::Offset,
};
use serde_json::json;

use super::common::{Scenario, cluster, plan};

const STREAMS: &str = "  streams:
    shop: {http: {service: shop/web, port: 80, path: /healthz, expect: {status: 200}}}
    names: {dns: web.shop.svc.cluster.local}
    operator: {lease: shop/shop-operator}
    widgets: {reconcile: {object: shop/widget/a, change: .spec.size, until: .status.size}}
    web: {pods: {namespace: shop, deployment: web, atLeast: 1}}
";
const KUBELET: &str = "signal: {process: kubelet, on: worker, signal: KILL}";

/// A fault on w1 at second 10, undone at second 30 if it has a duration. The Lease changes its holder at
/// second 25.
fn scenario(step: &str, lines: &str) -> Scenario {
    let mut scenario = Scenario::new(step, &format!("{STREAMS}{lines}"), "w1");
    let declared = streams::streams(&scenario.plan.declared, &cluster().nodes, &[]);
    scenario.plan.streams.extend(declared);
    scenario.plan.expects = Some(Vec::new());
    scenario.undo = Some(30.0);
    scenario.responding("operator", |_, n, t| {
        Ok(Observed::Lease { holder: if t < 25.0 { "a_1" } else { "b_2" }.into(), renewed: n.to_string() })
    })
}

fn gap(step: &str, of: &str, down: &str) -> Verdict {
    let scenario = scenario(step, &format!("  assertions: [{{gap: {{of: '{of}', max: 1s}}}}]"));
    scenario.down(down, 10.0, 35.0).judged().assertions[0].verdict
}

#[test]
fn a_name_selects_all_of_its_streams_and_no_others() {
    for (of, down) in [
        ("shop", "shop/w2"),
        ("shop/*", "shop/w1"),
        ("web", "web"),
        ("web/*", "web"),
        ("names/@target", "names/w1"),
    ] {
        assert_eq!(gap(KUBELET, of, down), Verdict::Fail, "{of}");
    }
    for (of, down) in [("shop", "names"), ("shop/@others", "shop/w1"), ("web/*", "widgets")] {
        assert_eq!(gap(KUBELET, of, down), Verdict::Pass, "{of}");
    }
}

#[test]
fn a_worker_that_is_off_says_nothing_about_a_service() {
    for step in ["stopNode: {on: worker, for: 20s}", "pause: {on: worker, for: 20s}"] {
        assert_eq!(gap(step, "shop/*", "shop/w1"), Verdict::Pass, "{step}");
        assert_eq!(gap(step, "shop/@target", "shop/w1"), Verdict::Inconclusive, "{step}");
        assert_eq!(gap(step, "shop/*", "shop"), Verdict::Fail, "{step}");
    }
}

#[test]
fn a_declared_lease_has_milestones_and_assertions_and_is_not_a_side_effect() {
    let lines = "  milestones: [{name: takeover, when: {newHolder: operator}, within: 20s}]\n  assertions: [{oldHolderStaysOut: operator}]";
    let result = scenario(KUBELET, lines).fails("shop", FailureClass::Refused, |_, t| t > 20.0).judged();
    assert_eq!((result.verdict, result.bystanders.len()), (Verdict::Pass, 0), "{:?}", result.reason_texts());
    assert!(result.milestones[0].detail.starts_with("1"), "{}", result.milestones[0].detail);
    assert!(result.states.iter().any(|row| row.name == "holder of operator" && row.spans.len() == 2));
    assert_eq!(scenario(KUBELET, &lines.replace("20s", "10s")).judged().verdict, Verdict::Fail);
    assert_eq!(scenario(KUBELET, "  assertions: [{sameHolder: operator}]").judged().verdict, Verdict::Fail);
}

#[test]
fn a_plan_names_its_leases_and_the_fields_that_it_changes() {
    let plan = plan(KUBELET, &format!("{STREAMS}  assertions: [{{sameHolder: operator}}]"));
    assert_eq!(
        [plan.lease_named("operator"), plan.lease_named("shop")],
        [Some("shop/shop-operator".into()), None]
    );
    assert_eq!(plan.changed_fields(), [("shop/widget/a".parse().unwrap(), "/spec/size".to_owned())]);
    let alone = streams::streams(&plan.declared, &cluster().nodes[..1], &[]);
    assert!(alone.iter().any(|stream| stream.name == "shop/cp1"), "without workers, the control plane sends");
}

#[test]
fn observe_reads_a_map_or_a_suite() {
    let mut all = Streams::new();
    let map = "other: {http: {url: 'https://a', tls: {ca: ca.pem}}}";
    streams::load(
        "suite.yaml",
        &format!("apiVersion: recoup/v1\nspec:\n{STREAMS}  assertions: [noLostWrites]"),
        &mut all,
    )
    .unwrap();
    streams::load("dir/map.yaml", map, &mut all).unwrap();
    assert_eq!(all.len(), 6);
    assert_eq!(all["other"].http.clone().unwrap().tls.unwrap().ca.unwrap(), "./dir/ca.pem");
    for (text, expected) in [("shop: {dns: a.b}", "has this name too"), ("{}", "has no stream")] {
        let found = streams::load("f.yaml", text, &mut all).unwrap_err().to_string();
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn a_stream_that_fails_at_first_is_timed_only_if_it_did() {
    let judged = |from| {
        let mut scenario =
            scenario(KUBELET, "  milestones: [{name: up, when: {succeeds: web}, within: 10s}]");
        scenario.plan.declared.entry("web".into()).and_modify(|stream| stream.fails_at_first = true);
        scenario.down("web", from, 15.0).judged().verdict
    };
    assert_eq!([0.0, 5.0, 15.0].map(judged), [Verdict::Pass, Verdict::Inconclusive, Verdict::Inconclusive]);
}

#[test]
fn a_share_notices_what_a_gap_does_not_also_after_a_fault_without_a_duration() {
    let lines = "  assertions: [{gap: {of: shop, max: 2s}}, {succeeds: {of: shop, share: 0.95}}]";
    let verdicts = |until: f64| {
        let half = move |n: u64, t| n.is_multiple_of(2) && (11.0..until).contains(&t);
        let result = scenario(KUBELET, lines).fails("shop", FailureClass::Refused, half).judged();
        [0, 1].map(|n| result.assertions[n].verdict)
    };
    assert_eq!(verdicts(31.0), [Verdict::Fail; 2], "a long partial outage");
    assert_eq!([verdicts(24.0), verdicts(12.0)], [[Verdict::Pass, Verdict::Fail], [Verdict::Pass; 2]]);
}

#[test]
fn an_outage_has_its_most_frequent_error_in_one_line() {
    let mut plan = scenario(KUBELET, "  assertions: [{sameHolder: operator}]").plan;
    let mut series = Series::new(plan.streams.pop().unwrap());
    for (at, message) in (1..).map(Offset).zip(["410 gone", "404 page\nnot found", "404 page\nnot found"]) {
        let failure = Some(Failure::new(FailureClass::Rejected, message));
        series.push(
            &Sample { stream: 0, due: at, sent: at, done: at, observed: None, failure },
            &mut Default::default(),
        );
    }
    assert_eq!(outages(&series.attempts)[0].error.as_deref(), Some("404 page not found"));
}

#[test]
fn a_field_or_a_condition_is_compared() {
    let conditions = json!([
        { "type": "Ready", "status": "False", "message": "no primary" },
        { "type": "Old", "status": "True", "observedGeneration": 1 },
    ]);
    let mut object = json!({ "metadata": { "generation": 2 }, "size": 2, "leader": "b", "status": { "conditions": conditions } });
    let state = |mut settings: serde_json::Value| {
        settings["of"] = json!("a/b");
        serde_json::from_value::<ObjectState>(settings).unwrap()
    };
    for (settings, expected) in [
        (json!({ "field": ".size", "equals": "2", "atLeast": 2, "atMost": 2.5 }), ""),
        (json!({ "field": ".size", "atLeast": 3 }), ".size is 2, but should be at least 3"),
        (json!({ "field": ".leader", "atMost": 3 }), r#".leader is "b", but should be at most 3"#),
        (json!({ "field": ".leader", "changed": false }), r#".leader is "b", but should be unchanged"#),
        (json!({ "field": ".leader", "changed": true }), ""),
        (json!({ "field": ".other", "equals": 0 }), ""),
        (json!({ "field": ".other", "notEquals": 1 }), ".other is missing, but should be other than 1"),
        (json!({ "field": ".other" }), ".other is missing, but should be set"),
        (
            json!({ "condition": "Ready" }),
            r#"the condition Ready is "False", but should be "True": no primary"#,
        ),
        (json!({ "condition": "Ready", "equals": false }), ""),
        (
            json!({ "condition": "Redy", "equals": false }),
            "the condition Redy is missing, but should be false",
        ),
        (json!({ "condition": "Old" }), "the condition Old is stale: it refers to an earlier generation"),
    ] {
        assert_eq!(state(settings).violation(&object, Some(&json!("a"))).unwrap_or_default(), expected);
    }
    object["kind"] = json!("Secret");
    let secret = state(json!({ "field": ".leader", "changed": false })).violation(&object, None);
    assert_eq!(secret.unwrap(), ".leader should be unchanged");
}

#[test]
fn an_object_that_was_unreadable_for_a_time_has_a_recovery_but_no_gap() {
    let verdict = |condition: &str| {
        let lines = format!("    pg: {{object: {{of: db/cluster/pg, condition: Ready}}}}\n  {condition}");
        let scenario = scenario(KUBELET, &lines).responding("pg", |_, _, t| match t {
            11.0..25.0 => Err(FailureClass::Observer),
            25.0..28.0 => Err(FailureClass::Unavailable),
            _ => Ok(Observed::Answered),
        });
        scenario.judged().verdict
    };
    assert_eq!(verdict("milestones: [{name: a, when: {succeeds: pg}, within: 20s}]"), Verdict::Pass);
    assert_eq!(verdict("milestones: [{name: a, when: {succeeds: pg}, within: 16s}]"), Verdict::Fail);
    assert_eq!(verdict("assertions: [{gap: {of: pg, max: 20s}}]"), Verdict::Inconclusive);
}
