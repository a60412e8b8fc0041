//! Tests of CPU limits.

use std::time::Duration;

use recoup_action::{action::Capability, impairment::Limit, quantity::Millicores};

use crate::fixture::{agent::capabilities, pod::Pod};

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn a_process_gets_its_quota_and_no_more() {
    let pod = Pod::start("spin");
    assert!(capabilities().contains(&Capability::CpuLimit));
    let before = pod.processor_share(1);
    let undo = pod.limit(Limit { cpu: Some(Millicores(100)), ..Limit::default() });
    let first = pod.limited();
    let limited = pod.processor_share(3);
    let last = pod.limited();
    undo.assert_pending(&["processor quota of etcd: 10000 100000"]);
    undo.execute();
    let after = pod.processor_share(1);
    let throttled = last.throttled - first.throttled;
    print!("{before:.2} cores, {limited:.2} in {throttled} throttled periods, {after:.2} after: ");
    assert!(before > 0.5 && (0.05..0.15).contains(&limited) && after > 0.5);
    assert!(throttled >= 15 && last.throttled_for.0 - first.throttled_for.0 > Duration::from_secs(1));
}
