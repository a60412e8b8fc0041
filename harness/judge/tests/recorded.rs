//! Judges recorded runs again: Kubernetes 1.36.2 on kind 0.33 behind Envoy, with 3 control plane nodes and 2
//! workers on 2 cores.
//!
//! `…-held`, `etcd-manifest-removed` and `…-limit` are from a slower host, with the API and etcd probed every
//! 250 ms. They use OpenShift's etcd 3.6.13, whose request timeout is 27 s. Two members that start together
//! wait that long for each other.
//!
//! These results must be invalid instead of failed:
//!
//! - `…-crowded` shared two CPUs with fourteen busy loops from the fault on. recoup itself stalled too. If
//!   the attempts that these stalls delayed were counted, the election would seem to take 10.2 s.
//! - In `…-small-machine`, the cluster and its probes left only 3 % of the CPU time idle.
//! - In `…-still` (Kubernetes 1.20.2, HAProxy), an untargeted worker was paused externally for 3.6 s.
//!
//! These experiments must fail:
//!
//! - In `etcd-member-loss`, keep-alive connections received no response for 103.7 s, a worker was not ready
//!   for 40 s, and a change took 69 s instead of 60 s.
//! - In `etcd-quorum-loss`, the contention had ended half a minute before the Service lost its endpoints.

use std::fmt::Write as _;

use recoup_model::result::{ExperimentResult, Verdict};

use crate::runs::all_judged;

fn describe(result: &ExperimentResult) -> String {
    let retried = if result.spoiled() { ", may be retried" } else { "" };
    let mut text = format!("{}{retried}\n", result.verdict);
    for reason in &result.reason_texts() {
        let _ = writeln!(text, "  because {reason}");
    }
    for one in &result.milestones {
        let _ = writeln!(text, "  {}: {} ({})", one.milestone.name, one.detail, one.verdict);
    }
    for one in result.bystanders.iter().filter(|one| one.verdict == Verdict::Pass) {
        let _ = writeln!(text, "  side effect: {}", one.detail);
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
