//! Tests steps that need a real cluster, and how a run prints milestones.

use std::fs;

use crate::{run_recoup, write_script};

/// Runs a variant on the simulation, and returns the exit code and stdout.
fn run(variant: &str, more: &[&str]) -> (i32, String) {
    let dir = tempfile::tempdir().unwrap();
    let suite = format!(
        "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: mine/x}}\n\
         spec: {{hypothesis: h, profile: ha, variants: [{{name: default, {variant}}}]}}\n"
    );
    fs::write(dir.path().join("s.yaml"), suite).unwrap();
    write_script(dir.path(), "driver", "echo fail-over");
    let (code, out, _) =
        run_recoup(dir.path(), &[&["run", "s.yaml", "--cluster", "sim", "--seed", "1"], more].concat());
    (code, out.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn pods_of_the_user_and_operations_are_skipped_on_the_simulation() {
    let replaced = "milestones: [{name: m, when: replaced, within: 20s}]";
    for (step, more) in [
        ("killPods: {of: {namespace: ops, labels: {app: x}}, count: 1}", &[][..]),
        ("operation: {name: fail-over}", &["--driver", "./driver"]),
    ] {
        let (code, out) = run(&format!("steps: [{{{step}}}], {replaced}"), more);
        assert!(code == 3 && out.contains("SKIPPED") && out.contains("needs a real cluster"), "{code} {out}");
    }
}

#[test]
fn a_milestone_without_a_budget_is_shown_with_the_step_that_it_counts_from() {
    let (_, out) = run(
        "steps: [{pause: {on: worker, for: 9s}}, {signal: {process: etcd, on: raftLeader, signal: KILL}}], \
         milestones: [{name: leader, when: newLeader, since: {step: 2}}]",
        &[],
    );
    assert!(out.contains("after step 2 (no budget)"), "{out}");
}
