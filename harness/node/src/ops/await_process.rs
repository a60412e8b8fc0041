//! Waits until a component's process starts or exits.
//!
//! The caller keeps stdin open while it waits for the response. If recoup is interrupted or crashes, stdin is
//! closed and the wait is cancelled immediately.

use std::{
    collections::HashMap,
    io,
    sync::mpsc::{Receiver, RecvTimeoutError, channel},
    thread,
    time::{Duration, Instant},
};

use recoup_action::{
    action::{ActionReport, Process, ProcessId, ProcessState},
    await_process::{ProcessChange, ProcessWait, WaitReport},
    time::Span,
};

use crate::{
    error::{Error, Result},
    node::Node,
    process::{add_process, short_name},
};

const INTERVAL: Duration = Duration::from_millis(30);
/// Every tenth scan is a full scan, which reads all processes again.
const FULL_SCAN: u32 = 10;

/// Waits for the change. Reports when it was observed, and the component's current processes.
pub fn wait(node: &Node, wait: &ProcessWait) -> Result<ActionReport> {
    let (open, closed) = channel();
    thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        drop(open);
    });
    wait_while_open(node, wait, &closed)
}

/// Implements [`wait`]. Fails as soon as `closed` is disconnected.
fn wait_while_open(node: &Node, wait: &ProcessWait, closed: &Receiver<()>) -> Result<ActionReport> {
    let ProcessWait { process, change, within } = wait;
    let began = Instant::now();
    let mut watched = match change {
        ProcessChange::OtherThan(ids) | ProcessChange::Gone(ids) => ids.clone(),
        ProcessChange::NoneLeft => Vec::new(),
    };
    let mut scans = HashMap::new();
    // The start times of the last scan and of the last full scan that did not show the change.
    let mut missed = None;
    let mut missed_by_full_scan = None;
    let mut seen = None;
    let mut report = ActionReport::default();
    for round in 0.. {
        let scan_began = began.elapsed();
        let is_full = round % FULL_SCAN == 0;
        if let ProcessChange::OtherThan(known) = change {
            if let Some(new) = find_new(node, *process, known, is_full, &mut scans) {
                seen = Some(new.seen);
                if new.needs_full_scan {
                    missed = missed_by_full_scan;
                }
                report.processes.push(new.process);
            }
        } else if is_gone(node, *process, &mut watched, *change == ProcessChange::NoneLeft) {
            seen = Some(Instant::now());
        }
        if seen.is_some() {
            break;
        }
        missed = Some(scan_began);
        if is_full {
            missed_by_full_scan = Some(scan_began);
        }
        if scan_began >= within.0 {
            break;
        }
        if closed.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout) {
            return Err(Error::CallerDisconnected);
        }
    }
    node.find_component(*process).into_iter().for_each(|process| add_process(&mut report, process));
    let seen_before = seen.map(|seen| Span(seen.elapsed()));
    report.waited = Some(WaitReport { missed_after: missed.map(Span), seen_before });
    Ok(report)
}

/// A newly started process of the component.
struct NewProcess {
    process: ProcessState,
    seen: Instant,
    /// Whether partial scans skipped this process.
    needs_full_scan: bool,
}

/// Finds a process of the component that is not in `known`.
///
/// A process that the container runtime or systemd has just started may soon exec the component. That is
/// unlikely once several scans have seen it under another name, so only full scans read it again. This keeps
/// polling cheap.
fn find_new(
    node: &Node,
    process: Process,
    known: &[ProcessId],
    is_full: bool,
    scans: &mut HashMap<u32, u32>,
) -> Option<NewProcess> {
    if !process.containers().is_empty() {
        let new = node.find_component(process).into_iter().find(|process| !known.contains(&process.id));
        return new.map(|process| NewProcess { process, seen: Instant::now(), needs_full_scan: false });
    }
    let program = process.program();
    for pid in node.pids() {
        let scans = scans.entry(pid).or_default();
        let needs_full_scan = *scans >= FULL_SCAN;
        if needs_full_scan && !is_full {
            continue;
        }
        if node.short_name_of(pid).is_none_or(|name| name != short_name(program)) {
            *scans += 1;
            continue;
        }
        let Some(found) = node.process_state(pid) else { continue };
        let seen = Instant::now();
        if !known.contains(&found.id)
            && node.program_of(pid).is_some_and(|name| name == program)
            && node.is_in_node_network(pid)
            && node.main_process(process).is_none_or(|main| main == pid)
        {
            return Some(NewProcess { process: found, seen, needs_full_scan });
        }
    }
    None
}

/// Whether all `watched` processes have exited. With `none_left`, the component must have no other processes
/// either, and any new ones become the `watched` processes.
fn is_gone(node: &Node, process: Process, watched: &mut Vec<ProcessId>, none_left: bool) -> bool {
    if watched.iter().any(|id| node.find_process(id).is_some()) {
        return false;
    }
    if none_left {
        *watched = node.find_component(process).into_iter().map(|process| process.id).collect();
    }
    !none_left || watched.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    /// Allows for clock resolution and CPU contention. On an idle host, a change is detected within 40 ms.
    const TOLERANCE: Duration = Duration::from_millis(1500);

    fn wait(
        fake: &FakeNode,
        change: ProcessChange,
        millis: u64,
        closed: &Receiver<()>,
    ) -> Result<ActionReport> {
        let wait = ProcessWait { process: Process::KubeScheduler, change, within: Span::millis(millis) };
        wait_while_open(&fake.node, &wait, closed)
    }

    #[test]
    fn the_reported_times_contain_the_moment_at_which_a_process_appears_or_ends() {
        let (fake, (_open, closed)) = (FakeNode::new(), channel());
        let began = Instant::now();
        let (report, started, mut process) = thread::scope(|scope| {
            let starting = scope.spawn(|| {
                thread::sleep(Duration::from_millis(700));
                let before = began.elapsed();
                let process = fake.start("kube-scheduler");
                ((before, began.elapsed()), process)
            });
            let report = wait(&fake, ProcessChange::OtherThan(Vec::new()), 20_000, &closed).unwrap();
            let (started, process) = starting.join().unwrap();
            (report, started, process)
        });
        let ended = began.elapsed();
        let waited = report.waited.unwrap();
        let missed = waited.missed_after.expect("a scan ran before the process started").0;
        let seen = ended - waited.seen_before.expect("the process started").0;
        assert!(missed <= started.1, "missed at {missed:?}, but it has existed since {started:?}");
        assert!(seen >= started.0, "seen at {seen:?}, but it did not exist before {started:?}");
        assert!(seen - missed < TOLERANCE, "between {missed:?} and {seen:?}");
        let id = report.processes[0].id.clone();
        assert_eq!((id.pid, report.processes.len()), (process.0.id(), 1));

        let known = wait(&fake, ProcessChange::OtherThan(vec![id.clone()]), 300, &closed).unwrap();
        assert!(
            !known.waited.unwrap().happened() && known.processes.len() == 1,
            "the process is known: {known:?}"
        );
        for change in [ProcessChange::Gone(vec![id]), ProcessChange::NoneLeft] {
            assert!(
                !wait(&fake, change, 0, &closed).unwrap().waited.unwrap().happened(),
                "the process still exists"
            );
        }
        let gone = thread::scope(|scope| {
            scope.spawn(|| {
                thread::sleep(Duration::from_millis(300));
                process.0.kill().unwrap();
                process.0.wait().unwrap();
            });
            wait(&fake, ProcessChange::NoneLeft, 20_000, &closed).unwrap()
        });
        let waited = gone.waited.unwrap();
        assert!(waited.happened() && waited.missed_after.is_some() && gone.processes.is_empty(), "{gone:?}");
    }

    /// A cancelled run must not leave a waiting process on the node.
    #[test]
    fn a_wait_ends_when_nobody_waits_for_the_response() {
        let (fake, (open, closed)) = (FakeNode::new(), channel());
        let began = Instant::now();
        thread::scope(|scope| {
            scope.spawn(move || {
                thread::sleep(Duration::from_millis(300));
                drop(open);
            });
            assert!(wait(&fake, ProcessChange::OtherThan(Vec::new()), 60_000, &closed).is_err());
        });
        let took = began.elapsed();
        assert!(took >= Duration::from_millis(300) && took < Duration::from_secs(10), "{took:?}");
    }
}
