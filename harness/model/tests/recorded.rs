//! Real runs judged again: Kubernetes 1.36.2 on kind 0.33 behind Envoy, 3 control planes and 2 workers on 2 cores.
//!
//! `…-held`, `etcd-manifest-removed` and `…-limit` are from another, slower machine, with API and etcd probed every 250 ms.
//! Its etcd 3.6.13 is OpenShift's, whose request timeout is 27 s: two members that start together wait for each other that
//! long.
//!
//! `…-crowded` shared its two processors with fourteen busy loops since the fault, and on the machine of `…-small-machine` the
//! cluster and its probes left 3 % idle: both must stay spoiled, not failed. In `…-crowded`, recoup itself was stalled, too: if
//! attempts that were late only for that counted, the new leader would seem to come after 10.2 s. `etcd-member-loss` must fail: keep-alive connections got
//! no answer for 103.7 s, a worker was not ready for 40 s, and a change took 69 s instead of 60 s. So must `etcd-quorum-loss`,
//! because the contention had ended half a minute before the Service lost its endpoints.
//!
//! In `…-still` (Kubernetes 1.20.2, HAProxy), a worker that was not hit was paused by hand for 3.6 s. That must stay spoiled, too.

use std::fmt::Write as _;

use recoup_model::result::{ExperimentResult, Verdict};

use crate::runs::all_judged;

fn describe(result: &ExperimentResult) -> String {
    let retried = if result.spoiled() { ", may be retried" } else { "" };
    let mut text = format!("{}{retried}\n", result.verdict);
    for reason in &result.reasons {
        let _ = writeln!(text, "  because {reason}");
    }
    for one in &result.milestones {
        let _ = writeln!(text, "  {}: {} ({})", one.milestone.name, one.detail, one.verdict);
    }
    for one in result.bystanders.iter().filter(|one| one.verdict == Verdict::Pass) {
        let _ = writeln!(text, "  bystander: {}", one.detail);
    }
    text
}

#[test]
fn what_was_recorded_on_a_current_kubernetes_is_judged_as_before() {
    let all: Vec<String> =
        all_judged().iter().map(|(name, result)| format!("{name}: {}", describe(result))).collect();
    assert_eq!(all.len(), 43);
    insta::assert_snapshot!(all.join("\n"));
}
