//! Suite, acceptance and budgets files in the forms in which people and their tools save them.

use recoup_model::{
    acceptance,
    plan::{Plan, from_suite::load},
    suite::{ExperimentFile, Gap},
    yaml,
};

use crate::bad_suites::{VALID_SUITE, problems};

const ACCEPTANCE: &str = "\
apiVersion: recoup/v1
kind: Acceptance
metadata: {name: x}
spec:
  product: {vendor: v, name: p, version: one, type: distribution, website: w, documentation: d}
  questions:
    - question: Does it duration?
      experiments: [etcd]
";
const BUDGETS: &str = "- {of: api/read/lb/new, max: 5s}\n- of: nodes\n  max: 1s\n";

fn plans(text: &str) -> Vec<Plan> {
    load("s.yaml", text).unwrap_or_else(|error| panic!("{error}"))
}

/// The same document, saved in other ways.
fn forms(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let windows = text.replace('\n', "\r\n");
    let marked = format!("\u{feff}{text}");
    let json: serde_json::Value = yaml::parse("t", text).unwrap_or_default();
    let texts = [
        ("mark", marked.clone()),
        ("CRLF", windows),
        ("CR", text.replace('\n', "\r")),
        ("empty documents", format!("---\n# nothing\n---\n{text}---\nnull\n---\n")),
        ("directive", format!("%YAML 1.1\n---\n{text}...\n")),
        ("joined files", format!("\u{feff}# a\n---\n\u{feff}{text}")),
        ("code fence", format!("```yaml\n{text}```\n")),
        ("no-break spaces at the ends", text.replace('\n', "\u{a0}\n")),
        (
            "many comments",
            text.replace('\n', &"\n# a comment".repeat(40).chars().chain(['\n']).collect::<String>()),
        ),
        ("JSON", json.to_string()),
        ("JSON with tabs", format!("{json:#}").replace("  ", "\t")),
        ("typographic quotes", text.replace("recoup/v1", "“recoup/v1”").replace("nodes", "‘nodes’")),
    ];
    let mut all: Vec<_> = texts.into_iter().map(|(name, text)| (name, text.into_bytes())).collect();
    all.push(("UTF-16 of PowerShell", marked.encode_utf16().flat_map(u16::to_le_bytes).collect()));
    all
}

#[test]
fn every_kind_of_file_means_the_same_however_it_is_saved() {
    fn same<T: PartialEq + std::fmt::Debug>(text: &str, read: impl Fn(&str) -> Result<T, yaml::SuiteError>) {
        assert!(read(text).is_ok());
        for (name, bytes) in forms(text) {
            assert_eq!(yaml::decode("f", &bytes).and_then(|text| read(&text)), read(text), "{name}");
        }
    }
    same(VALID_SUITE, |text| load("f", text));
    same(ACCEPTANCE, |text| acceptance::load("f", text));
    same(BUDGETS, |text| yaml::parse::<Vec<Gap>>("f", text));
}

#[test]
fn numbers_and_booleans_may_be_quoted_or_tagged() {
    #[derive(Debug, PartialEq, serde::Deserialize)]
    struct Fields {
        count: Option<u32>,
        ready: bool,
        value: serde_json::Value,
    }
    let read = |text| yaml::parse::<Fields>("f", text).unwrap_or_else(|error| panic!("{error}"));
    let usual = read("{count: 2, ready: true, value: '3'}");
    assert_eq!(read("{count: \"2\", ready: 'true', value: '3'}"), usual);
    assert_eq!(read("{count: !!int '2', !name ready: !!bool 'true', value: !!str 3}"), usual);
    assert_eq!(read("{count: !!null , ready: true, value: 3}").count, None);
}

#[test]
fn a_code_page_is_rejected_at_its_first_byte() {
    let error = yaml::decode("f", b"a: b\nname: caf\xe9\n").expect_err("Latin-1").to_string();
    assert!(yaml::decode("f", b"a\0:\0").is_err(), "UTF-16 needs a byte-order mark");
    assert_eq!(error, "f:2:10: this is not UTF-8 text: save the file as UTF-8");
}

#[test]
fn a_file_may_have_several_experiments_whose_problems_have_their_lines() {
    let second = VALID_SUITE.replace("etcd/example", "etcd/second");
    let ids: Vec<String> =
        plans(&format!("{VALID_SUITE}---\n{second}")).into_iter().map(|plan| plan.id).collect();
    assert_eq!(ids, ["etcd/example/kill", "etcd/second/kill"]);
    let wrong =
        format!("{}---\n{}", VALID_SUITE.replace("ha\n", "hha\n"), second.replace("max: 3s", "max: 3"));
    let found = load("f", &wrong).expect_err("two problems").0;
    assert_eq!(found.iter().map(|one| (one.line, one.column)).collect::<Vec<_>>(), [(6, 3), (25, 43)]);
    let twice = load("f", &format!("{VALID_SUITE}---\n{VALID_SUITE}")).expect_err("one id").to_string();
    assert!(
        twice.starts_with("f:18:12: metadata.name: an earlier document already defines the experiment"),
        "{twice}"
    );
}

#[test]
fn the_kind_is_checked_first() {
    let first_line = |error: yaml::SuiteError| (error.0.len(), error.0[0].message.clone());
    let of = |text| first_line(load("f.yaml", text).expect_err("another kind"));
    let deployment = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: x}\nspec: {replicas: 2}\n";
    assert_eq!(of(deployment), (1, "this is a Deployment, not an Experiment".into()));
    let says = "this is an Acceptance, not an Experiment: run it with `recoup accept f.yaml --out bundle`";
    assert_eq!(of(ACCEPTANCE), (1, says.into()));
    let says = "this is an Experiment, not an Acceptance: run it with `recoup run f.yaml`";
    assert_eq!(first_line(acceptance::load("f.yaml", VALID_SUITE).expect_err("a suite")), (1, says.into()));
}

#[test]
fn other_spellings_give_the_same_plan() {
    let gap = "\n    - gap: {of: api/write/lb/reused, max: 3s}";
    let with = |list: &str| VALID_SUITE.replace(gap, list);
    let usual = with(" [{noLostWrites: {}}, {sameLeader: {}}]");
    for list in [
        " [noLostWrites, 'sameLeader']",
        "\n    - noLostWrites  # why\n    - sameLeader",
        "\n    - noLostWrites:\n    - sameLeader: null",
    ] {
        assert_eq!(plans(&with(list)), plans(&usual), "{list}");
    }
    for signal in ["SIGKILL", "sigkill", "kill", "9", "-9"] {
        assert_eq!(plans(&VALID_SUITE.replace("KILL", signal)), plans(VALID_SUITE), "{signal}");
    }
    let labelled = VALID_SUITE.replace("example}", "example, labels: {team: a}, annotations: {a.io/b: c}}");
    assert_eq!(plans(&labelled), plans(VALID_SUITE));
    assert_eq!(yaml::parse::<ExperimentFile>("f", &labelled).expect("a suite").metadata.labels["team"], "a");
}

#[test]
fn a_mistake_is_reported_once_and_in_the_terms_of_the_file() {
    let gap = "gap: {of: api/write/lb/reused, max: 3s}";
    for (from, to, says) in [
        ("kind: Experiment", "kind:", "2:1: kind: `kind` has no value"),
        ("max: 3s", "max: ", "`max` has no value"),
        ("on: raftLeader", "on: null", "`on` has no value"),
        ("apiVersion: ", "apiVersion:\u{a0}", "1:12: this is a no-break space (U+00A0)"),
        ("  profile", "\u{a0}\u{a0}profile", "6:1: this is a no-break space"),
        ("    - gap", "    – gap", "10:5: this is a typographic dash"),
        ("on: raftLeader", "on:\u{a0}raftLeader", "has a no-break space"),
        ("kind: Experiment", "kind: Ｅxperiment", "has a full-width character"),
        (
            "on: raftLeader",
            "true: raftLeader",
            "a YAML 1.1 tool such as PyYAML converted the key `on` to `true`",
        ),
        ("when: newLeader", "when: stable", "`stable` needs a value: write `when: {stable: …}`"),
        ("on: raftLeader", "on: node", "`node` needs a value"),
        (gap, "gap", "the field `of` is missing"),
        (gap, "noLostWrite", "did you mean `noLostWrites`?"),
        (gap, "gap: 3s", "`gap` is \"3s\"; expected a map"),
        ("profile: ha", "profile: [ha]", "`profile` is a list; expected a single value"),
        ("profile: ha", "profile: {{ .Values.profile }}", "if this is a template"),
        ("KILL}", "KILL, times: 1.5}", "`times` is \"1.5\"; expected an integer"),
        ("KILL}", "KILL}\n          wait: 5s", "unexpected second field `wait`"),
        (
            "KILL}",
            "KILL}\n        - staticPod: {pod: etcd, on: raftLeader, count: all, for: 5s}",
            "or `majority`",
        ),
    ] {
        let found = problems(&[(from, to)]);
        assert!(found.contains(says) && found.matches("example.yaml").count() == 1, "{to:?}:\n{found}");
    }
    let after_a_word =
        problems(&[(&format!("\n    - {gap}"), " [noLostWrites, {gap: {of: nodes, max: 3}}]")]);
    assert!(after_a_word.starts_with("suites/example.yaml:9:53: "), "{after_a_word}");
}

#[test]
fn for_each_may_be_null_but_not_forgotten() {
    let with = |value: &str| problems(&[("      steps:", &format!("      forEach:{value}\n      steps:"))]);
    assert_eq!([" null", " ~"].map(with), ["", ""]);
    for blank in ["", " ", " # later"] {
        assert!(
            with(blank).contains("13:7: spec.variants[0].forEach: `forEach` has no value"),
            "{}",
            with(blank)
        );
    }
}
