//! The problems that recoup reports for invalid suite files.

use recoup_model::{plan::from_suite::load, yaml};

/// A valid suite, which each test case modifies.
pub const VALID_SUITE: &str = "\
apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/example}
spec:
  hypothesis: Writes continue.
  profile: ha
  milestones:
    - {name: new leader, when: newLeader, within: 5s}
  assertions:
    - gap: {of: api/write/lb/reused, max: 3s}
  variants:
    - name: kill
      steps:
        - signal: {process: etcd, on: raftLeader, signal: KILL}
";

/// Applies text replacements to [`VALID_SUITE`], and returns the reported problems or an empty string.
pub fn problems(changes: &[(&str, &str)]) -> String {
    let mut text = VALID_SUITE.to_owned();
    for (from, to) in changes {
        assert!(text.contains(from), "{from:?} is not in the file");
        text = text.replace(from, to);
    }
    load("suites/example.yaml", &text).err().map(|error| error.to_string()).unwrap_or_default()
}

const CASES: &[(&str, &[(&str, &str)])] = &[
    (
        "load_of_zero",
        &[(
            "- signal: {process: etcd, on: raftLeader, signal: KILL}",
            "- load: {mix: {get: 0}, for: 10s}\n        - load: {mix: {get: 1}, rate: 10/s, ramp: {from: 9/s, to: 3/s, steps: 1}, connections: 0, for: 10s}",
        )],
    ),
    (
        "load_of_many_steps",
        &[(
            "- signal: {process: etcd, on: raftLeader, signal: KILL}",
            "- load: {mix: {get: 1}, ramp: {from: 3/s, to: 9/s, steps: 40000}, for: 10s}",
        )],
    ),
    (
        "rate_above_the_load",
        &[
            (
                "- signal: {process: etcd, on: raftLeader, signal: KILL}",
                "- load: {mix: {get: 1}, rate: 10/s, for: 10s}",
            ),
            ("- gap: {of: api/write/lb/reused, max: 3s}", "- holdsUpTo: {rate: 20/s, convergence: 0s}"),
        ],
    ),
    (
        "load_beside_another_fault",
        &[("- gap: {of: api/write/lb/reused, max: 3s}", "- holdsUpTo: {rate: 20/s, convergence: 8s}")],
    ),
    (
        "unknown_container",
        &[("  variants:", "  expects:\n    - containerRestarts: {of: [kube-schedular]}\n  variants:")],
    ),
    (
        "expected_twice",
        &[("  variants:", "  expects:\n    - leaseMoves: any\n    - leaseMoves: target\n  variants:")],
    ),
    (
        "expected_of_nobody",
        &[("  variants:", "  expects:\n    - leaseMoves: leader\n    - nodeReady: any\n  variants:")],
    ),
    ("no_yaml", &[("spec:", "spec: {")]),
    ("unknown_field", &[("process:", "proces:")]),
    ("unknown_step", &[("- signal:", "- signals:")]),
    ("unknown_value", &[("signal: KILL", "signal: KIL")]),
    ("wrong_unit", &[("within: 5s", "within: 5"), ("max: 3s", "max: 3 parsecs")]),
    ("missing_field", &[("  profile: ha\n", "")]),
    ("missing_inside", &[("when: newLeader, ", ""), ("process: etcd, ", ""), ("{name: etcd/example}", "{}")]),
    ("twice", &[("  profile: ha\n", "  profile: ha\n  profile: single\n")]),
    ("other_version", &[("recoup/v1", "recoup/v7"), ("kind: Experiment", "kind: experiment")]),
    ("unknown_profile", &[("profile: ha", "profile: hha")]),
    ("bad_names", &[("etcd/example", "Example"), ("name: kill", "name: Kill_it")]),
    ("stop_without_for", &[("signal: KILL", "signal: STOP")]),
    ("kill_with_for", &[("signal: KILL", "signal: KILL, for: 5s, times: 0, every: 1s")]),
    ("no_fault", &[("signal: {process: etcd, on: raftLeader, signal: KILL}", "wait: 5s")]),
    ("same_as_later", &[("on: raftLeader", "on: {sameAs: 2}")]),
    ("unknown_lease", &[("newLeader", "{newHolder: kube-schedular}")]),
    ("no_such_stream", &[("api/write/lb/reused", "api/writes/lb/reused")]),
    ("probe_is_off", &[("api/write/lb/reused", "converge")]),
    ("no_formula", &[("newLeader, within: 5s", "{fails: api/cached/*/reused}, within: predicted")]),
    ("at_least_above_within", &[("within: 5s", "atLeast: 6s, within: 5s")]),
    ("baseline_too_short", &[("  profile: ha\n", "  profile: ha\n  baseline: 2s\n")]),
    (
        "share_out_of_range",
        &[("gap: {of: api/write/lb/reused, max: 3s}", "fails: {of: etcd/put/*, share: 1.5}")],
    ),
    ("milestone_twice", &[("  assertions:\n", "    - {name: new leader, when: caughtUp}\n  assertions:\n")]),
    ("nothing_is_deleted", &[("when: newLeader", "when: deleted")]),
    ("rates_of_zero", &[("  profile: ha\n", "  profile: ha\n  stable: 0s\n  probes: {api: {period: 0s}}\n")]),
    (
        "nothing_comes_back",
        &[
            ("gap: {of: api/write/lb/reused, max: 3s}", "comesBack: {within: 5s}"),
            ("signal: KILL", "signal: STOP, for: 5s"),
        ],
    ),
    (
        "partitions_that_are_none",
        &[(
            "- signal: {process: etcd, on: raftLeader, signal: KILL}",
            "- drop: {oneWay: true, for: 5s}\n        - drop: {between: [zone-a, zone-a], ports: [2380], for: 5s}",
        )],
    ),
    ("many_at_once", &[("within: 5s", "wihtin: 5s"), ("max: 3s", "max: 3"), ("raftLeader", "raftleader")]),
];

#[test]
fn problems_of_wrong_suites() {
    assert_eq!(problems(&[]), "");
    let all = CASES.iter().map(|(name, changes)| format!("# {name}\n{}\n\n", problems(changes)));
    insta::assert_snapshot!(all.collect::<String>());
}

#[test]
fn an_error_in_the_syntax_says_what_to_change() {
    for (from, to, says) in [
        ("  profile:", "   profile:", "check the indentation"),
        ("Writes continue.", "Writes: they continue.", "quote text that contains `: `"),
        ("  assertions:", "     - {name: b, when: caughtUp}\n  assertions:", "indentation of this line"),
        ("profile: ha", "profile:ha", "a space after the colon"),
        ("  profile:", "\tprofile:", "a line below begins with a tab"),
        ("    - name: kill", "\t- name: kill", "indent with spaces"),
        ("Writes continue.", "@all", "in quotes"),
        ("profile: ha", "profile: *ha", "in quotes"),
        ("  profile:", "  probes: {api: {enabled: maybe}}\n  profile:", "true or false"),
    ] {
        let found = problems(&[(from, to)]);
        assert!(found.contains(says), "{to:?} does not say {says:?}:\n{found}");
    }
    let empty = load("empty.yaml", "# nothing\n").expect_err("no experiment").to_string();
    assert!(empty.starts_with("empty.yaml:") && empty.ends_with("the file is empty"), "{empty}");
}

#[test]
fn a_problem_above_two_variants_is_reported_once() {
    let term =
        "KILL}\n    - name: term\n      steps: [{signal: {process: etcd, on: raftLeader, signal: TERM}}]\n";
    let limit = "holdsUpTo: {rate: 20/s, convergence: 8s}";
    let found = problems(&[("gap: {of: api/write/lb/reused, max: 3s}", limit), ("KILL}\n", term)]);
    assert_eq!(found.matches("the probe for \"converge\" is disabled").count(), 1, "{found}");
    assert!(found.contains("\"kill\" has no `load` step") && found.contains("\"term\" has no `load` step"));
}

#[test]
fn an_error_names_the_file_the_line_and_the_column() {
    let error = load("a/b.yaml", &VALID_SUITE.replace("raftLeader", "raftleader")).expect_err("a bad target");
    let [problem] = error.0.as_slice() else { panic!("one problem: {error}") };
    assert_eq!((problem.file.as_str(), problem.line, problem.column), ("a/b.yaml", 14, 39));
    assert!(problem.field.starts_with("spec.variants[0].steps[0].signal"), "{}", problem.field);
}

#[test]
fn other_files_have_the_same_messages() {
    #[derive(Debug, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Small {
        #[expect(dead_code, reason = "the field is only deserialized")]
        versions: Vec<String>,
    }
    assert!(yaml::parse::<Small>("versions.yaml", "versions: ['1.33', '1.34']").is_ok());
    let error = yaml::parse::<Small>("versions.yaml", "\nversion: [a]\n").expect_err("an unknown field");
    assert!(error.to_string().starts_with("versions.yaml:2:1: "), "{error}");
    assert!(error.to_string().contains("did you mean `versions`?"), "{error}");
    assert!(yaml::parse::<Small>("versions.yaml", "---\n---\nversions: []\n---\n").is_ok());
    let error = yaml::parse::<Small>("versions.yaml", "versions: []\n---\nversions: []").expect_err("two");
    assert!(error.to_string().starts_with("versions.yaml:3:1: a second document begins here"), "{error}");
}

#[test]
fn flags_that_a_manifest_cannot_take_are_reported() {
    let flags =
        |line: &str| problems(&[("  milestones:\n", &format!("  flags:\n    {line}\n  milestones:\n"))]);
    assert_eq!(flags("etcd: {quota-backend-bytes: \"67108864\"}"), "");
    for (line, place) in [
        ("etcd: {\"--quota\": \"1\"}", "spec.flags.etcd.--quota"),
        ("kube-scheduler: {v: \"two words\"}", "spec.flags.kube-scheduler.v"),
        ("etcd: {}", "spec.flags.etcd"),
    ] {
        let found = flags(line);
        assert!(found.contains(place), "{line}: {found}");
    }
}
