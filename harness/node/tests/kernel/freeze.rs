//! Frozen processes, and the deadline that thaws them without recoup.

use recoup_action::{
    action::{NodeAction, Process, Signal},
    time::Span,
};

use crate::fixture::{
    agent::{Undo, act, snapshot},
    command::{run, until},
    pod::{CONTAINER, GROUP, Pod},
};

fn signal(signal: Signal) -> NodeAction {
    NodeAction::Signal { process: Process::Etcd, signal, only: None }
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn a_frozen_container_gets_no_processor_time() {
    let pod = Pod::start("spin");
    let containers = vec![CONTAINER.to_owned()];
    let send =
        |signal| NodeAction::SignalContainers { pod: "a".into(), containers: containers.clone(), signal };
    let undo = Undo::prepare(send(Signal::Cont));
    assert!(act(&send(Signal::Stop)).changed);
    undo.assert_pending(&["stopped process: etcd"]);
    let frozen = pod.processor_share(1);
    undo.execute();
    let after = pod.processor_share(1);
    print!("{frozen:.2} cores, {after:.2} after: ");
    assert!(frozen == 0.0 && after > 0.5);
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn a_deadline_thaws_a_component_without_recoup() {
    let pod = Pod::start("spin");
    let undo = Undo::prepare(signal(Signal::Cont));
    assert!(act(&signal(Signal::Stop)).changed);
    let thaw = Box::new(signal(Signal::Cont));
    act(&NodeAction::DeadlineSet { id: "run-1".into(), after: Span::seconds(4), undo: thaw, step: 1 });
    assert_eq!(pod.processor_share(1), 0.0);
    until("the process runs again", || pod.processor_share(1) > 0.5);
    undo.assert_done();
}

/// `docker pause` freezes a container's cgroup in the same way.
#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn a_group_that_stays_frozen_is_in_the_snapshot() {
    let _pod = Pod::start("spin");
    let before = snapshot();
    run(&format!("echo 1 > {GROUP}/cgroup.freeze"));
    let mut new = snapshot();
    new.retain(|line| !before.contains(line));
    assert_eq!(new, [format!("frozen cgroup: {GROUP}/cgroup.freeze")]);
    run(&format!("echo 0 > {GROUP}/cgroup.freeze"));
    assert_eq!(snapshot(), before);
}
