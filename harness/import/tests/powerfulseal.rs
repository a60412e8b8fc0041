use serde_json::json;

use super::{import, lines, plans, steps};

fn policy(steps: &[&str]) -> String {
    let steps: String = steps.iter().map(|step| format!("  - {step}\n")).collect();
    format!("config: {{runStrategy: {{runs: 1}}}}\nscenarios:\n- name: The shop holds\n  steps:\n{steps}")
}

const KILL: &str = "podAction: {matches: [labels: {namespace: shop, selector: app=web}], filters: [randomSample: {ratio: 0.25}], actions: [kill: {force: true}]}";
const PROBE: &str =
    "probeHTTP: {target: {service: {name: web, namespace: shop}}, endpoint: up, retries: 3, delay: 500}";

#[test]
fn a_probe_after_a_kill_becomes_a_milestone_whose_window_covers_the_moment_of_the_probe() {
    let plan = plans(&policy(&[KILL, "wait: {seconds: 20}", PROBE])).remove(0);
    assert_eq!(
        json!(plan.steps)[0],
        json!({ "killPods": { "of": { "namespace": "shop", "selector": "app=web" }, "share": "25%" } })
    );
    assert_eq!(
        json!(plan.milestones),
        json!([{ "name": "web holds", "when": { "stable": "web" }, "since": { "step": 1 }, "within": "22s" }])
    );
    assert_eq!((plan.stable.0.as_secs(), &json!(plan.declared)["web"]["http"]["path"]), (20, &json!("/up")));
}

#[test]
fn a_kill_without_force_has_no_grace_period_either() {
    let gentle = policy(&[&KILL.replace("force: true", "force: false")]);
    assert_eq!(plans(&gentle)[0].steps, plans(&policy(&[KILL]))[0].steps);
    assert!(import(&gentle).suite.contains("SIGTERM"));
}

#[test]
fn a_policy_without_a_check_gets_one_and_says_so() {
    let text = policy(&[KILL]);
    assert_eq!(json!(plans(&text)[0].milestones)[0]["when"], "replaced");
    let suite = import(&text).suite;
    assert!(
        suite.contains("checks nothing") && suite.contains("rounded down") && !suite.contains("watch"),
        "{suite}"
    );
}

#[test]
fn a_fault_with_a_filter_that_recoup_lacks_is_skipped_and_not_widened() {
    let narrow = KILL.replace("randomSample: {ratio: 0.25}", "property: {name: name, value: canary}");
    for fault in [narrow, KILL.replace("force: true", "spare: all")] {
        let translation = import(&policy(&[&fault, PROBE]));
        assert_eq!((translation.experiments, lines(&translation)), (0, vec![3, 5]));
    }
}

#[test]
fn a_check_that_is_skipped_is_listed_with_its_line_also_in_the_suite() {
    let translation = import(&policy(&[
        KILL,
        "podAction: {matches: [namespace: shop], actions: [checkPodState: {state: Pending}]}",
    ]));
    assert_eq!((translation.experiments, lines(&translation)), (1, vec![6]));
    assert!(
        translation.suite.contains("# NOT TRANSLATED, line 6") && translation.suite.contains("only in part")
    );
}

#[test]
fn objects_are_the_setup_of_a_later_fault_and_otherwise_the_step_that_is_timed() {
    let apply = r#"kubectl: {action: apply, payload: "{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}}"}"#;
    let timed = plans(&policy(&[apply, "wait: {seconds: 9}", PROBE])).remove(0);
    assert!(timed.setup.is_empty() && timed.declared["web"].fails_at_first);
    let broken = plans(&policy(&[apply, KILL, PROBE])).remove(0);
    assert!(broken.setup.len() == 1 && !broken.declared["web"].fails_at_first);
}

#[test]
fn nodes_are_found_by_zone_and_by_pod_and_stay_off_for_the_later_steps() {
    let zone = "nodeAction: {matches: [property: {name: az, value: North.*}], filters: [randomSample: {size: 1}], actions: [stop: {}]}";
    assert_eq!(
        steps(&policy(&[zone, "wait: {seconds: 50}", PROBE]))[0],
        json!({ "stopNode": { "on": { "zone": "North*" }, "for": "52s" } })
    );
    let host = "podAction: {matches: [namespace: shop], filters: [randomSample: {size: 1}], actions: [stopHost: {}]}";
    assert_eq!(steps(&policy(&[host]))[0]["stopNode"]["on"], json!({ "nodeOf": { "namespace": "shop" } }));
}

#[test]
fn a_clone_keeps_its_port_and_its_latency() {
    let clone = "clone: {source: {deployment: {name: web, namespace: shop}}, mutations: [toxiproxy: {toxics: [{targetProxy: auto81, \
                 toxicType: latency, toxicAttributes: [{name: latency, value: 40}]}]}]}";
    let step = &steps(&policy(&[clone]))[0]["clone"];
    assert_eq!((&step["port"], &step["delay"]), (&json!(81), &json!("40ms")));
}

#[test]
fn an_endless_policy_names_its_watch_and_no_secret_is_copied() {
    let probe =
        "probeHTTP: {target: {url: 'http://a'}, headers: [{name: Authorization, value: Bearer s3cret}]}";
    let suite =
        import(&policy(&[probe]).replace("runs: 1", "minSecondsBetweenRuns: 3, maxSecondsBetweenRuns: 8"))
            .suite;
    assert!(suite.contains("recoup watch ours.yaml --interval 3s..8s\n"), "{suite}");
    assert!(suite.contains("{env: HEADER_AUTHORIZATION}") && !suite.contains("s3cret"), "{suite}");
}

#[test]
fn scenarios_share_the_pause_of_a_run() {
    let one = policy(&[KILL]).replace("runs: 1", "minSecondsBetweenRuns: 20, maxSecondsBetweenRuns: 40");
    let suite = import(&format!("{one}- name: Another\n  steps:\n  - {KILL}\n")).suite;
    assert!(suite.contains("--interval 10s..20s\n"), "{suite}");
}

#[test]
fn no_fault_runs_in_the_hours_of_another() {
    let from =
        |hour| KILL.replace("filters: [", &format!("filters: [dayTime: {{startTime: {{hour: {hour}}}}}, "));
    let translation = import(&policy(&[&from(14), &from(14), &from(3)]));
    assert_eq!(lines(&translation), [7]);
    assert!(translation.suite.contains("14:00-15:59"), "{}", translation.suite);
}
