//! Replays a real record of each bug in docs/internals/track-record.md.

use std::{collections::BTreeSet, sync::LazyLock};

use recoup_model::{
    result::{ReasonKind, Verdict},
    state::known_issues,
};

use crate::real::{Experiment, load, stored};

/// The file, the experiment, and the known issues that it shows.
const BUGS: &[(&str, &str, &[&str])] = &[
    ("state-1.30.3", "state/kubelet/restart", &["100277", "133579", "126341", "124397", "142305", "135795"]),
    ("state-1.30.3", "state/kube-proxy/restart", &["122740"]),
    ("state-1.30.3", "state/controller-manager/second-fault", &["101078"]),
    ("state-1.30.3", "state/controller-manager/delayed-watch", &["130103"]),
    ("state-1.30.3", "state/node/restart", &["126650"]),
    ("state-1.30.3", "state/scheduler/expired-watch", &["141255"]),
    ("state-1.34.3", "state/kubelet/changes-while-down", &["124586"]),
    ("state-1.34.3", "state/containerd/second-fault", &["112733"]),
    ("state-1.34.3", "state/kube-proxy/second-fault", &["139628"]),
    ("state-1.34.3", "state/controller-manager/recreated-owner", &["120862"]),
    ("state-1.34.3", "state/scheduler/second-fault", &["137308"]),
    ("state-1.34.3", "state/node/second-fault", &["108268"]),
    ("static-pod-stays", "state/kubelet/without-api", &["105543"]),
    ("two-schedulers", "requests/scheduler/throttled", &["139991"]),
    ("search-1.34.3", "search/bug/several-completions", &["130103-several-completions"]),
    ("search-1.32.3", "search/bug/never-started", &["118321"]),
    ("search-1.36.2", "search/bug/new-container", &["100277-new-container"]),
];

/// The experiments of `BUGS`, in the same order.
pub static WITH_BUGS: LazyLock<Vec<Experiment>> = LazyLock::new(|| {
    let files = BUGS.chunk_by(|a, b| a.0 == b.0).flat_map(|bugs| {
        let all = load(&stored(bugs[0].0));
        bugs.iter()
            .map(move |(_, id, _)| all.iter().find(|experiment| experiment.plan.id == *id).expect(id).clone())
    });
    files.collect()
});

#[test]
fn every_bug_is_a_known_issue_and_fails_with_strict() {
    for ((_, id, issues), mut experiment) in BUGS.iter().zip(WITH_BUGS.clone()) {
        let known = experiment.judged();
        assert_eq!(known.verdict, Verdict::Pass, "{id}: {:?}", known.reason_texts());
        experiment.plan.state.strict = true;
        let failures = experiment.judged().failures();
        for issue in issues.iter().map(|number| format!("kubernetes#{number}")) {
            let violation = known
                .violations()
                .iter()
                .find(|violation| violation.known_issue.as_ref().is_some_and(|known| known.id == issue));
            assert!(
                failures.contains(&ReasonKind::State.of(violation.expect(&issue).rule.to_string())),
                "{issue}"
            );
        }
    }
}

#[test]
fn every_bug_of_the_track_record_has_a_record() {
    let page = include_str!("../../../docs/internals/track-record.md");
    let prefixes = page.lines().filter_map(|line| line.strip_prefix("| ")?.split(':').next());
    let mut listed = Vec::from_iter(prefixes.filter(|prefix| prefix.parse::<u32>().is_ok()));
    let mut replayed = Vec::from_iter(
        BUGS.iter()
            .filter(|(_, id, _)| !id.starts_with("search/"))
            .flat_map(|(.., issues)| issues.iter().copied()),
    );
    listed.sort();
    replayed.sort();
    assert_eq!(listed, replayed);
}

#[test]
fn a_cordon_excuses_no_restart_and_a_rule_without_cases_is_no_pass() {
    let results = Vec::from_iter(load(&stored("cordon-first")).iter().map(Experiment::judged));
    let [without_cordon, with_cordon, nothing_to_judge] = &results[..] else { panic!("three experiments") };
    assert!(with_cordon.failures().contains(&ReasonKind::State.of("containers-keep-running")));
    assert_eq!(with_cordon.failures(), without_cordon.failures());
    assert_eq!(nothing_to_judge.verdict, Verdict::Inconclusive);
    assert_eq!(
        nothing_to_judge.reason_texts().iter().filter(|reason| reason.contains("not exercised")).count(),
        2
    );
}

#[test]
fn failed_requests_do_not_excuse_the_crash_of_their_client() {
    let failures = load(&stored("crash-under-errors"))[0].judged().failures();
    let kinds = Vec::from_iter(failures.iter().map(|topic| topic.kind));
    assert_eq!(kinds, [ReasonKind::LeaseMoves, ReasonKind::ContainerRestarts, ReasonKind::State]);
}

#[test]
fn a_leader_that_loses_its_lease_during_brief_contention_is_no_failure() {
    let result = load(&stored("starved-leader"))[0].judged();
    let verdicts = Vec::from_iter(result.bystanders.iter().map(|effect| effect.verdict));
    assert_eq!((result.verdict, verdicts), (Verdict::Inconclusive, vec![Verdict::Inconclusive; 2]));
}

#[test]
fn every_bug_of_the_complete_pass_has_a_record_that_fails_without_its_known_issue() {
    let mut replayed = BTreeSet::new();
    for mut experiment in (1..=8).flat_map(|number| load(&stored(&format!("pass-{number}")))) {
        experiment.plan.state.strict = false;
        experiment.plan.state.known_issues.clear();
        assert_eq!(experiment.judged().verdict, Verdict::Fail, "{}", experiment.plan.id);
        experiment.plan.state.known_issues = known_issues::builtin().to_vec();
        let result = experiment.judged();
        assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
        replayed
            .extend(result.violations().iter().map(|violation| violation.known_issue.clone().unwrap().id));
    }
    let page = include_str!("../../../docs/internals/track-record.md");
    let section =
        page.split("\n## ").find(|section| section.starts_with("Found by the complete pass")).unwrap();
    let listed = section.lines().filter_map(|line| line.strip_suffix("` |")?.rsplit('`').next());
    let listed = BTreeSet::from_iter(listed.map(str::to_owned));
    assert!(listed.len() == 6 && listed.is_subset(&replayed), "{listed:?}");
    assert_eq!(replayed.len(), 18, "{replayed:?}");
    assert!(!page.contains("namespace-order-after-error"), "this finding is withheld");
}

#[test]
fn an_updated_static_pod_may_keep_its_mirror_pod_until_the_next_sync() {
    let result = load(&stored("late-mirror-pod"))[0].judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
}
