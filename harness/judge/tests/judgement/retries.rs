//! An inconclusive experiment is retried only if recoup or the host invalidated its result.

use super::{
    common::{FAULT, Scenario, nodes, status},
    judge::{asserted, kill, within},
};
use recoup_model::{
    cluster::observation::{FailureClass, Observed},
    probes::Stream,
    result::{Cause, ExperimentResult, Verdict},
};

/// An API server is down for `lasted` seconds, measured to a tenth of a second.
fn gap(max: &str, lasted: f64) -> Scenario {
    let gap = format!("gap: {{of: api/write/cp2/reused, max: {max}}}");
    kill(&asserted(&gap)).down("api/write/cp2", FAULT + 1.0, FAULT + 1.0 + lasted)
}

fn inconclusive(scenario: &Scenario) -> ExperimentResult {
    let judged = scenario.judged();
    assert_eq!(judged.verdict, Verdict::Inconclusive, "{:?}", judged.reason_texts());
    judged
}

/// Seen on Kubernetes 1.36: an outage straddled its budget, and a passing retry hid it.
#[test]
fn a_time_that_straddles_its_budget_is_not_retried() {
    let near = inconclusive(&gap("5s", 5.05));
    assert!(!near.spoiled(), "{:?}", near.reason_texts());
    assert_eq!(
        (near.assertions[0].cause, near.findings().count()),
        (Some(Cause::Finding), near.reasons.len())
    );

    let milestone = within("{stable: api/write/cp2/reused}", "6s");
    let near = inconclusive(&kill(&milestone).down("api/write/cp2", FAULT + 1.0, FAULT + 6.05));
    assert!(near.reason_texts()[0].contains("is within the margin of error"), "{:?}", near.reason_texts());
    assert!(!near.spoiled() && near.milestones[0].cause == Some(Cause::Finding), "{:?}", near.milestones[0]);
}

/// A Lease without a new holder, or a write that cannot be read back, is not retried either.
#[test]
fn observed_cluster_behavior_is_not_retried() {
    let held = inconclusive(&kill(&asserted("oldHolderStaysOut: kube-scheduler")));
    assert!(!held.spoiled(), "{:?}", held.reason_texts());
}

#[test]
fn lost_samples_or_an_ineffective_fault_invalidate_the_attempt() {
    let lost = |n: u64, t: f64| t > 20.0 && n.is_multiple_of(4);
    let few = kill(&asserted("gap: {of: api/write/cp2/reused, max: 5s}"));
    let few = few.fails("api/write/cp2", FailureClass::Observer, lost);
    let ineffective = Scenario { effective: false, ..gap("5s", 1.0) };
    let unsteady = gap("5s", 1.0).responding("etcd/status", |stream, n, t| {
        Ok(status(stream, Some(if t < 5.0 { "cp1" } else { "cp2" }), 2, n))
    });
    for (scenario, why) in
        [(few, "recoup could not measure"), (ineffective, "no effect"), (unsteady, "leader changed")]
    {
        let judged = inconclusive(&scenario);
        assert!(judged.spoiled(), "{:?} {:?}", judged.reason_texts(), judged.reasons);
        assert!(
            judged.reason_texts().iter().any(|reason| reason.contains(why)),
            "{:?}",
            judged.reason_texts()
        );
    }
}

/// recoup's pods are missing on a node that has just joined, which is not a failure of the cluster.
#[test]
fn a_node_that_joins_or_leaves_invalidates_the_experiment() {
    // The removal of the node may have caused the outage.
    let changed = gap("5s", 20.0).responding("nodes", |_, _, t| match nodes(&[]) {
        Observed::Nodes(mut list) if t > 20.0 => {
            list[4].name = "w3".into();
            Ok(Observed::Nodes(list))
        }
        all => Ok(all),
    });
    let judged = inconclusive(&changed);
    assert_eq!(
        judged.reason_texts(),
        ["node w2 left during the experiment", "node w3 joined during the experiment"]
    );
    assert!(judged.spoiled());
}

#[test]
fn a_node_that_returns_with_another_address_invalidates_the_experiment() {
    let judged = |later: u8| {
        let scenario = gap("5s", 1.0).responding("nodes", move |_, _, t| {
            let Observed::Nodes(mut list) = nodes(&[]) else { unreachable!() };
            list[4].address = Some([10, 0, 0, if t > 20.0 { later } else { 5 }].into());
            Ok(Observed::Nodes(list))
        });
        scenario.judged()
    };
    assert_eq!(judged(5).verdict, Verdict::Pass);
    let moved = judged(6);
    assert!(moved.spoiled());
    assert!(moved.reason_texts()[0].starts_with("node w2 changed its address from 10.0.0.5 to 10.0.0.6"));
}

/// An operation may replace nodes, but must not leave fewer.
#[test]
fn a_node_that_a_vendor_operation_loses_invalidates_the_experiment() {
    let gap = asserted("gap: {of: api/write/lb/reused, max: 5s}");
    let fewer = Scenario::new("operation: {name: roll}", &gap, "provider");
    let fewer = fewer.responding("nodes", |_, _, t| match nodes(&[]) {
        Observed::Nodes(list) if t > 20.0 => Ok(Observed::Nodes(list[..4].to_vec())),
        all => Ok(all),
    });
    assert_eq!(inconclusive(&fewer).reason_texts(), ["node w2 left during the experiment"]);
}

/// Autoscalers, upgrades and colleagues drain nodes, and the pods there fail.
#[test]
fn a_node_that_somebody_drains_invalidates_the_experiment() {
    for taint in ["node.kubernetes.io/unschedulable", "ToBeDeletedByClusterAutoscaler"] {
        let drained = gap("5s", 20.0).responding("nodes", move |_, _, t| match nodes(&[]) {
            Observed::Nodes(mut list) if t > 20.0 => {
                list[4].taints.push(format!("{taint}:NoSchedule"));
                Ok(Observed::Nodes(list))
            }
            all => Ok(all),
        });
        let judged = inconclusive(&drained);
        assert_eq!(judged.reason_texts(), ["node w2 was cordoned during the experiment"]);
        assert!(judged.spoiled());
    }
}

/// A problem caused by recoup does not hide one caused by the cluster.
#[test]
fn a_finding_is_kept_in_an_invalid_attempt() {
    let lines = "  assertions:\n    - gap: {of: api/write/cp2/reused, max: 5s}\n    - gap: {of: api/write/elsewhere/reused, max: 1s}";
    let both = inconclusive(&kill(lines).down("api/write/cp2", FAULT + 1.0, FAULT + 6.05));
    assert_eq!((both.reasons.len(), both.findings().count()), (2, 1), "{:?}", both.reason_texts());
    assert!(!both.spoiled());
}

/// A retry must not hide an outage, even if the fault had no effect. After an unsteady baseline the outage's
/// cause is unknown.
#[test]
fn an_outage_over_budget_is_not_retried_after_a_steady_baseline() {
    let ineffective = inconclusive(&Scenario { effective: false, ..gap("5s", 20.0) });
    assert!(!ineffective.spoiled());
    assert!(
        ineffective.reason_texts()[1].starts_with("gap api/write/cp2/reused: "),
        "{:?}",
        ineffective.reason_texts()
    );
    let leaders = |stream: &Stream, n, t| Ok(status(stream, Some(if t < 5.0 { "cp1" } else { "cp2" }), 2, n));
    let unsteady = inconclusive(&gap("5s", 20.0).responding("etcd/status", leaders));
    assert!(unsteady.spoiled());
}

/// A retry reports the measurements of the invalid attempt before it.
#[test]
fn unmet_assertions_of_an_invalid_attempt_are_kept() {
    let milestone = kill(&within("{stable: api/write/cp2/reused}", "6s"));
    let ineffective = milestone.down("api/write/cp2", FAULT + 1.0, FAULT + 21.0);
    let ineffective = inconclusive(&Scenario { effective: false, ..ineffective });
    let seen = ineffective.seen();
    assert!(ineffective.spoiled() && seen.len() == 1 && seen[0].contains("the budget is 6 s"), "{seen:?}");
}

/// Results from older versions have no causes, and must not be mistaken for invalid attempts.
#[test]
fn a_result_without_causes_is_still_read() {
    let mut text = serde_json::to_value(gap("5s", 5.05).judged()).unwrap();
    text.as_object_mut().unwrap().remove("findings");
    for part in ["milestones", "assertions", "invariants"] {
        for one in text[part].as_array_mut().unwrap() {
            one.as_object_mut().unwrap().remove("cause");
        }
    }
    let old: ExperimentResult = serde_json::from_value(text).unwrap();
    assert_eq!((old.verdict, old.assertions[0].cause), (Verdict::Inconclusive, None));
}
