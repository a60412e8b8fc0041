//! What `recoup plan` says about canaries, rules and known issues.

use std::fs;

use crate::run_recoup;

#[test]
fn a_plan_names_a_missing_canary_and_a_mistyped_experiment() {
    let dir = tempfile::tempdir().unwrap();
    let suite = "{apiVersion: recoup/v1, kind: Experiment, metadata: {name: mine/udp}, spec: {hypothesis: h, \
                 profile: small, canaries: [deployment], rules: [udp-flows], \
                 variants: [{name: a, steps: [{cordon: {on: worker, for: 2s}}]}]}}";
    let issues = "{apiVersion: recoup/v1, kind: KnownIssues, issues: [{id: a, title: b, rule: quota, \
                  link: 'https://example.com', reproducedBy: [mine/udp, state/node, state/kublet/restart]}]}";
    fs::write(dir.path().join("suite.yaml"), suite).unwrap();
    fs::write(dir.path().join("issues.yaml"), issues).unwrap();
    let (code, out, err) = run_recoup(dir.path(), &["plan", "suite.yaml", "--known-issues", "issues.yaml"]);
    assert_eq!((code, err.matches("warning").count()), (0, 1), "{err}");
    assert!(err.contains("did you mean state/kubelet/restart?"), "{err}");
    assert!(out.contains("deployment") && out.contains("udp-flows needs the canary udp"), "{out}");
}
