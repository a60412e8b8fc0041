//! Terminal output is short, and contains no control characters or CI workflow commands from user input.

use std::fs;

use super::run_recoup;

/// An experiment that is inconclusive and retried: its probe makes no attempt during the fault.
const RETRIED_SUITE: &str = "\
apiVersion: recoup/v1
kind: Experiment
metadata: {name: mine/retried}
spec:
  hypothesis: Writes continue.
  profile: ha
  probes: {api: {period: 20s}}
  assertions: [{succeeds: {of: api/write/lb/reused}}]
  variants: [{name: default, steps: [{pause: {on: worker, for: 5s}}]}]
";

#[test]
fn a_passed_experiment_takes_four_lines_and_an_inconclusive_one_six() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("retried.yaml"), RETRIED_SUITE).unwrap();
    let output = |more: &[&str]| {
        let args = ["run", "--cluster", "sim", "--seed", "1", "etcd/leader-loss/kill"];
        let (_, stdout, stderr) = run_recoup(dir.path(), &[&args, more].concat());
        // A slow host adds lines that say what recoup is waiting for.
        stderr.split_inclusive('\n').filter(|line| !line.contains("  ... ")).collect::<String>() + &stdout
    };
    let one = output(&[]);
    assert_eq!(one.matches("SIMULATED").count(), 2, "{one}");
    let passed = output(&["kubelet/down", "scheduler/under-load"]);
    let open = output(&["retried.yaml", "--retries", "3"]);
    // The rerun command is printed once per run, not per experiment.
    assert_eq!(open.matches("To rerun ").count(), 1, "{open}");
    let more =
        |text: &str| text.lines().count() - usize::from(text.contains("To rerun ")) - one.lines().count();
    assert!(passed.contains("PASS: 3 passed") && more(&passed) <= 2 * 4, "{passed}");
    assert!(
        open.contains("1 inconclusive") && open.matches("\nNext: ").count() == 1 && more(&open) <= 7,
        "{open}"
    );
    let verbose = output(&["--verbose"]);
    for detail in ["step 1: SIGKILL", "Slower during the fault", "Increased metrics"] {
        assert!(verbose.contains(detail) && !one.contains(detail), "{detail}:\n{verbose}");
    }
}

#[test]
fn a_plan_fits_on_a_screen_and_has_every_step_and_budget() {
    let dir = tempfile::tempdir().unwrap();
    let (_, plan, _) = run_recoup(dir.path(), &["plan", "etcd/leader-loss"]);
    assert!(plan.lines().count() <= 45, "{plan}");
    for says in ["SIGKILL to", "SIGTERM to", "SIGSTOP to", "new leader: 800 ms to ", "can be read at the end"]
    {
        assert!(plan.contains(says), "{says}:\n{plan}");
    }
    let (_, verbose, _) = run_recoup(dir.path(), &["plan", "etcd/leader-loss", "--verbose"]);
    assert!(verbose.contains("(default of etcd)") && !plan.contains("(default of etcd)"), "{verbose}");
}

const TEXT: &str = "x \u{1b}[31m\u{7}\u{9b} ##[error]a\n::error::b\r::warning::c \u{202e}end";

#[test]
fn text_of_files_and_arguments_stays_text_in_every_command() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    let quoted =
        format!("\"{}\"", TEXT.chars().map(|c| format!("\\u{:04x}", u32::from(c))).collect::<String>());
    let suite = format!(
        "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: mine/text}}\nspec:\n  hypothesis: {quoted}\n  \
         profile: ha\n  milestones: [{{name: {quoted}, when: {{newHolder: kube-scheduler}}, within: 1s}}]\n  variants:\n  \
         - {{name: default, steps: [{{signal: {{process: kube-scheduler, on: {{leaseHolder: kube-scheduler}}, signal: KILL}}}}]}}\n"
    );
    let acceptance = format!(
        "apiVersion: recoup/v1\nkind: Acceptance\nmetadata: {{name: a}}\nspec:\n  include: [s.yaml]\n  product: {{vendor: \
         {quoted}, name: N, version: v, type: distribution, website: w, documentation: d}}\n  \
         questions: [{{question: {quoted}, experiments: [mine/text]}}]\n"
    );
    fs::write(dir.join("s.yaml"), &suite).unwrap();
    fs::write(dir.join("a.yaml"), acceptance).unwrap();
    fs::write(dir.join("wrong.yaml"), suite.replace("hypothesis", &quoted)).unwrap();
    let check = |what: &str, text: &str| {
        assert!(!text.contains(|c: char| c == '\u{202e}' || c.is_control() && c != '\n'), "{what}: {text:?}");
        let is_command = |line: &str| line.contains("##[") || line.trim_start().starts_with("::error::");
        assert!(!text.lines().any(is_command), "{what}: {text}");
    };
    let run = |args: &[&str]| {
        let (_, stdout, stderr) = run_recoup(dir, args);
        let text = format!("{stdout}\n{stderr}");
        check(&format!("{args:?}"), &text);
        assert!(text.contains("end"), "{args:?} does not print the text: {text}");
        stdout
    };
    for line in [
        "list s.yaml",
        "plan s.yaml",
        "plan s.yaml --verbose",
        "plan wrong.yaml",
        "run s.yaml --cluster sim --verbose --log run.log",
        "accept a.yaml --cluster sim --out bundle",
        "judge",
        "report -o markdown",
        "report -o junit",
        "compare bundle bundle",
    ] {
        run(&line.split(' ').collect::<Vec<_>>());
    }
    check("the log", &fs::read_to_string(dir.join("run.log")).unwrap());
    let listed: serde_json::Value = serde_json::from_str(&run(&["list", "s.yaml", "-o", "json"])).unwrap();
    assert_eq!(listed[0]["hypothesis"], TEXT);
    run(&[TEXT]);
    run(&["judge", TEXT]);
    run(&["merge", "bundle", "--out", TEXT]);
    fs::write(dir.join("bundle").join(TEXT), "").unwrap();
    run(&["verify", "bundle"]);
}
