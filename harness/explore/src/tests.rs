//! Tests of the generator, and of complete searches on a model of a cluster with known bugs.

use std::{collections::BTreeSet, process::Command, time::Duration};

use recoup_model::{
    plan::{from_suite, shard::Shard},
    result::{
        Cause, ControlRun, ExperimentResult, ExplorationFinding, ExplorationResult, ReasonKind, StateResult,
        Verdict, Violation,
    },
    state::{Level, RuleName, canaries},
    time::Offset,
    yaml,
};
use serde_json::json;

use crate::{
    Scenario, Search, SearchSettings, SuiteSettings, Task,
    catalog::{Catalog, SOURCE},
    commands::Shell,
    generator::Generator,
};

const RUN_TIME: Duration = Duration::from_secs(30);

fn settings() -> SearchSettings {
    SearchSettings {
        time: Duration::from_hours(3),
        seed: 1,
        only: Some(crate::Part::Scenarios),
        ..SearchSettings::default()
    }
}

/// A result in which an object violates a rule, if `occurs` is set.
pub(crate) fn violated(object: &str, occurs: bool) -> ExperimentResult {
    let violation = Violation {
        rule: RuleName::PodProgress,
        level: Level::Expected,
        source: String::new(),
        symptom: "not-ready".into(),
        object: object.into(),
        other_objects: Vec::new(),
        at: Offset(0),
        message: "it is not ready".into(),
        fails: true,
        known_issue: None,
        regression_of: None,
        transitions: Vec::new(),
    };
    let state =
        StateResult { violations: Vec::from_iter(occurs.then_some(violation)), ..StateResult::default() };
    let verdict = if occurs { Verdict::Fail } else { Verdict::Pass };
    {
        let mut built = ExperimentResult::default();
        built.verdict = verdict;
        built.state = Some(state);
        built
    }
}

/// Runs a search to completion.
fn explore(
    settings: SearchSettings,
    mut cluster: impl FnMut(&Task) -> ExperimentResult,
) -> ExplorationResult {
    let mut search = Search::new(settings);
    let mut elapsed = Duration::ZERO;
    while let Some(task) = search.next_task(elapsed) {
        search.record(&task, &cluster(&task), RUN_TIME);
        elapsed += RUN_TIME;
    }
    let findings = search.investigations().iter().map(|one| one.finding()).collect();
    ExplorationResult { findings, ..search.totals() }
}

fn only_finding(cluster: impl FnMut(&Task) -> ExperimentResult) -> ExplorationFinding {
    let mut result = explore(settings(), cluster);
    assert_eq!((result.verdict(), result.findings.len()), (Verdict::Fail, 1), "{:#?}", result.findings);
    result.findings.remove(0)
}

fn has(scenario: &Scenario, component: &str, change: &str) -> bool {
    scenario.components().contains(component) && scenario.changes().any(|own| own == change)
}

#[test]
fn every_fault_of_the_catalog_is_generated_as_a_valid_suite() {
    let catalog: Catalog = yaml::parse("catalog.yaml", SOURCE).unwrap_or_else(|error| panic!("{error}"));
    let triggers = catalog.components.values().flat_map(|one| &one.writes).flat_map(|write| &write.after);
    for change in triggers.chain(&catalog.chainable) {
        assert!(canaries::change(change).is_some(), "{change}");
    }
    let mut titles = BTreeSet::new();
    let mut faults = BTreeSet::new();
    for scenario in Generator::new(1, &[]).take(1500).filter(|one| titles.insert(one.title())) {
        faults.extend(scenario.faults().map(|fault| (fault.component, fault.name)));
        for variant in [scenario.with_steps(|_, step| !step.is_fault()), scenario] {
            let text =
                variant.suite("explore/0a", &SuiteSettings { profile: "small".into(), has_app: false });
            let plans = from_suite::load("s.yaml", &text).unwrap_or_else(|error| panic!("{error}\n{text}"));
            assert_eq!(plans[0].steps, Vec::from_iter(variant.steps.iter().map(|step| step.to_step())));
        }
    }
    assert_eq!(faults.len(), catalog.faults.iter().map(|fault| fault.components.len()).sum::<usize>());
}

#[test]
fn a_change_is_repeated_under_a_fault_only_after_the_other_changes_of_its_canary() {
    let scenarios = Generator::new(5, &["kube-proxy".into()]).take(200);
    let outages = scenarios.filter(|one| one.title() == "kube-proxy outage");
    let changes: Vec<String> = outages.flat_map(|one| Vec::from_iter(one.changes().cloned())).collect();
    let all = canaries::all()["udp"].changes.len();
    assert_eq!(BTreeSet::from_iter(&changes[..all]).len(), all, "{changes:?}");
}

#[test]
fn shards_split_the_scenarios_of_a_seed() {
    let ids = |seed, shard, scenarios| {
        let mut ids = Vec::new();
        explore(SearchSettings { seed, shard, max_scenarios: Some(scenarios), ..settings() }, |task| {
            ids.push(task.id.clone());
            violated("", false)
        });
        ids
    };
    let all = ids(1, None, 6);
    assert_eq!(ids(1, Some(Shard { number: 2, of: 3 }), 2), [all[1].clone(), all[4].clone()]);
    assert_ne!(ids(2, None, 6), all);
}

#[test]
fn a_failure_is_shrunk_to_the_steps_that_it_needs() {
    // Only the first object's name identifies a canary.
    for object in ["Pod recoup-canaries/sidecar", "Node worker"] {
        let finding = only_finding(|task| violated(object, has(&task.scenario, "kubelet", "sidecar/crash")));
        assert_eq!((&finding.canaries[..], finding.steps.len()), (&["sidecar".to_owned()][..], 2));
        assert!(finding.steps.contains(&"change: [sidecar/crash]".to_owned()), "{finding:?}");
        assert_eq!(
            finding.evidence(),
            "The failure occurred in 2 of 2 runs. It did not occur without the fault."
        );
        assert!(finding.scenarios > 1, "later occurrences are grouped with the first");
    }
}

#[test]
fn a_failure_that_occurred_once_in_an_inconclusive_run_is_reported_with_its_rate() {
    let mut is_first = true;
    let finding = only_finding(|_| match std::mem::take(&mut is_first) {
        true => {
            let mut built = violated("Node worker", true);
            built.verdict = Verdict::Inconclusive;
            built
        }
        false => violated("", false),
    });
    assert_eq!((finding.failed_runs, finding.runs, finding.minimal), (1, 5, false));
}

#[test]
fn a_failure_that_needs_no_fault_says_so() {
    let finding = only_finding(|task| {
        violated("Pod recoup-canaries/udp-1", task.scenario.changes().any(|one| one == "udp/scale-to-zero"))
    });
    assert_eq!(
        (finding.control, finding.steps),
        (ControlRun::Failed, vec!["change: [udp/scale-to-zero]".to_owned()])
    );
}

#[test]
fn an_inconclusive_control_run_proves_nothing() {
    let finding = only_finding(|task| match task.scenario.components().is_empty() {
        true => ExperimentResult::because(ReasonKind::Aborted.of("").spoiled("Docker stopped")),
        false => violated("Pod recoup-canaries/udp-1", task.scenario.components().contains("kube-proxy")),
    });
    assert_eq!(finding.control, ControlRun::Missing);
}

#[test]
fn one_symptom_of_two_components_is_two_findings_which_shards_share() {
    let run = |number| {
        explore(SearchSettings { shard: Some(Shard { number, of: 2 }), ..settings() }, |task| {
            let components = task.scenario.components();
            violated(
                "Node worker",
                components.contains("kube-proxy") || components.contains("kube-scheduler"),
            )
        })
    };
    let (mut merged, second) = (run(1), run(2));
    let scenarios = merged.scenarios + second.scenarios;
    merged.merge(second);
    let causes: BTreeSet<&str> = merged.findings.iter().map(|one| &*one.cause).collect();
    assert_eq!(causes, ["pod-progress-not-ready kube-proxy", "pod-progress-not-ready kube-scheduler"].into());
    assert_eq!((merged.findings.len(), merged.scenarios), (2, scenarios));
}

#[test]
fn a_failed_assertion_of_the_application_is_a_finding() {
    let finding = only_finding(|task| match task.scenario.components().contains("node") {
        true => ExperimentResult::because(ReasonKind::Gap.of("shop").failed("shop was down for 9 s")),
        false => violated("", false),
    });
    assert_eq!((&*finding.name, finding.steps.len()), ("gap-shop", 1));
}

#[test]
fn two_jobs_do_not_work_on_the_same_finding() {
    let mut search = Search::new(settings());
    let first = search.next_task(Duration::ZERO).unwrap();
    search.record(&first, &violated("Node worker", true), RUN_TIME);
    let tasks = [(); 2].map(|()| search.next_task(RUN_TIME).unwrap().investigation.is_some());
    assert_eq!(tasks, [true, false]);
}

#[test]
fn a_broken_cluster_is_a_finding_even_if_the_scenario_is_inconclusive() {
    let run = |problem: ReasonKind| {
        let mut result = ExperimentResult::because(problem.of("").spoiled("no verdict"));
        result.add(ReasonKind::Health.of("").reason(
            Verdict::Inconclusive,
            Some(Cause::Finding),
            "a node is not ready",
        ));
        crate::Failure::all_in(&result).len()
    };
    assert_eq!([run(ReasonKind::NoEffect), run(ReasonKind::Aborted)], [1, 1]);
}

#[test]
fn a_scenario_is_not_shrunk_until_its_suite_is_inconclusive() {
    let finding = only_finding(|task| {
        let is_triggered = task.investigation.is_some() || task.scenario.changes().next().is_some();
        let result =
            violated("Node worker", is_triggered && task.scenario.components().contains("kube-proxy"));
        match task.scenario.changes().next() {
            Some(_) => result,
            None => {
                let mut built = result;
                built.verdict = Verdict::Inconclusive;
                built
            }
        }
    });
    assert_eq!((finding.steps.len(), finding.minimal), (2, false));
}

#[test]
fn a_failure_that_the_shrunk_scenario_does_not_explain_gets_its_own_finding() {
    let mut search = Search::new(settings());
    for (title, investigation) in [
        ("kubelet restart, then containerd restart", None),
        ("containerd restart", None),
        ("kubelet restart", Some((0, crate::Purpose::Shrink))),
    ] {
        assert!(search.investigations().len() < 2);
        let scenario = Generator::new(1, &[]).find(|one| one.title() == title).unwrap();
        search.record(
            &Task { id: String::new(), trial: 1, scenario, investigation, confirmation: None },
            &violated("Node worker", true),
            RUN_TIME,
        );
    }
    assert_eq!(search.investigations()[1].smallest.title(), "containerd restart");
}

#[test]
fn a_tolerated_violation_takes_no_time() {
    let result = explore(settings(), |_| {
        let mut result = violated("Node worker", true);
        result.verdict = Verdict::Pass;
        result.state.as_mut().unwrap().violations[0].fails = false;
        result
    });
    assert_eq!((result.verdict(), result.scenarios), (Verdict::Pass, 360));
}

#[test]
fn a_search_without_verdicts_does_not_pass_and_covers_nothing() {
    let result =
        explore(settings(), |_| ExperimentResult::because(ReasonKind::NoEffect.of("").spoiled("no effect")));
    assert_eq!((result.verdict(), result.covered.len()), (Verdict::Inconclusive, 0));
    assert_eq!(ExplorationResult::default().verdict(), Verdict::Inconclusive);
    let mut merged = ExplorationResult { scenarios: 1000, ..ExplorationResult::default() };
    merged.merge(result);
    assert_eq!(merged.verdict(), Verdict::Inconclusive, "a passing shard does not hide an inconclusive one");
}

#[test]
fn many_findings_stop_neither_the_search_nor_its_end() {
    let result =
        explore(settings(), |task| ExperimentResult::because(ReasonKind::Gap.of(&task.id).failed("down")));
    assert!(result.scenarios >= 240, "{}", result.scenarios);
    assert_eq!(result.search_time.0 + result.investigation_time.0, Duration::from_mins(190));
}

#[test]
fn the_commands_of_every_canary_are_valid_shell_and_yaml() {
    let shell = Shell::new(&json!({"image": "canary:1", "command": ["/canary"]}));
    for (name, canary) in canaries::all() {
        let mut commands = shell.install(canary);
        commands.extend(canary.changes.values().flatten().map(|operation| shell.operation(operation)));
        for (_, input) in
            commands.iter().filter_map(|command| command.strip_suffix("EOF")?.split_once("<<EOF\n"))
        {
            let parsed: serde_json::Value =
                yaml::parse(name, input).unwrap_or_else(|error| panic!("{error}"));
            assert!(parsed.is_object() && !input.contains("${"), "{input}");
        }
        let syntax = Command::new("bash").args(["-n", "-c", &commands.join("\n")]).output().unwrap();
        assert!(syntax.status.success(), "{name}: {syntax:?}");
    }
}

#[test]
fn an_admission_policy_stands_in_only_for_failed_writes() {
    let command = |verb: &str, answer: serde_json::Value, nth: u32| {
        let matching = json!({"verb": verb, "resource": "pods", "subresource": "status"});
        let rule =
            json!({"of": "kube-scheduler", "match": matching, "answer": answer, "nth": nth, "for": "3s"});
        let step = serde_json::from_value(json!({"requests": rule})).unwrap();
        Shell::new(&json!({})).fault(&crate::scenario::InjectedFault {
            component: "kube-scheduler",
            name: "",
            step,
        })
    };
    let policy = command("patch", json!(500), 1).unwrap();
    assert!(
        ["[UPDATE]", "[pods/status]", "^system:kube-scheduler"].iter().all(|part| policy.contains(part)),
        "{policy}"
    );
    assert_eq!(
        [command("get", json!(500), 1), command("patch", json!("lost"), 1), command("patch", json!(500), 2)],
        [None, None, None]
    );
}
