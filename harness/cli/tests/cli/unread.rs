//! A blocked terminal (Ctrl-S, or a pipe whose reader is busy) blocks neither a run nor its exit.

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    os::{fd::OwnedFd, unix::net::UnixStream},
    process::{Child, Stdio},
    thread,
    time::{Duration, Instant},
};

use recoup_engine::reader::Records;
use recoup_model::record::event::Event;

use super::{assert_no_undo_is_pending, recoup, send};

/// A socket pair with a full buffer: the unread end and the writing end. Writers block until the unread end is dropped.
fn full_socket() -> (UnixStream, OwnedFd) {
    let (unread, mut writer) = UnixStream::pair().unwrap();
    writer.set_nonblocking(true).unwrap();
    while writer.write(b".").is_ok() {}
    writer.set_nonblocking(false).unwrap();
    (unread, writer.into())
}

/// Returns the exit code if the process exits within `limit`.
fn wait(child: &mut Child, limit: Duration) -> Option<i32> {
    let deadline = Instant::now() + limit;
    while Instant::now() < deadline {
        if let Some(status) = child.try_wait().unwrap() {
            return status.code();
        }
        thread::sleep(Duration::from_millis(20));
    }
    None
}

const RUN: [&str; 6] = ["run", "--cluster", "sim", "--seed", "7", "scheduler/lease-expiry/kill"];

/// Each of these runs waits for the blocked terminal before it exits, so they run in parallel.
#[test]
fn a_run_with_blocked_output_finishes_or_can_be_interrupted() {
    thread::scope(|scope| {
        scope.spawn(a_run_whose_stderr_nobody_reads_finishes);
        scope.spawn(a_run_whose_result_nobody_reads_can_be_interrupted);
        a_run_whose_stderr_nobody_reads_can_be_interrupted();
    });
}

fn a_run_whose_stderr_nobody_reads_finishes() {
    let dir = tempfile::tempdir().unwrap();
    let (_unread, stderr) = full_socket();
    let mut child = recoup(dir.path(), &RUN).stdout(Stdio::piped()).stderr(stderr).spawn().unwrap();
    let mut stdout = child.stdout.take().unwrap();
    let reading = thread::spawn(move || {
        let mut text = String::new();
        stdout.read_to_string(&mut text).unwrap();
        text
    });
    assert_eq!(wait(&mut child, Duration::from_secs(60)), Some(0));
    let stdout = reading.join().unwrap();
    assert!(stdout.contains("scheduler/lease-expiry/kill"), "{stdout}");
}

fn a_run_whose_stderr_nobody_reads_can_be_interrupted() {
    let dir = tempfile::tempdir().unwrap();
    let (_unread, stderr) = full_socket();
    let args = ["run", "--cluster", "sim", "--seed", "1", "controller-manager/lease-expiry/stop", "etcd"];
    let mut child = recoup(dir.path(), &args).stdout(Stdio::null()).stderr(stderr).spawn().unwrap();
    let deadline = Instant::now() + Duration::from_secs(60);
    let recorded = || {
        let run = fs::read_dir(dir.path().join("recoup-runs")).ok()?.next()?.ok()?.path();
        Some(Records::open(&run).ok()?.map_while(Result::ok).map(|record| record.event).collect::<Vec<_>>())
    };
    let is_evidence = |event: &Event| matches!(event, Event::Evidence { .. });
    while !recorded().is_some_and(|events| events.iter().any(is_evidence)) {
        assert!(Instant::now() < deadline && child.try_wait().unwrap().is_none(), "there was no fault");
        thread::sleep(Duration::from_millis(5));
    }
    send("INT", &child);
    assert_eq!(wait(&mut child, Duration::from_secs(30)), Some(130));
    assert_eq!(recorded().unwrap().last(), Some(&Event::RunFinished { interrupted: true }));
    assert_no_undo_is_pending(dir.path());
}

fn a_run_whose_result_nobody_reads_can_be_interrupted() {
    let dir = tempfile::tempdir().unwrap();
    let (_unread, stdout) = full_socket();
    let mut child = recoup(dir.path(), &RUN).stdout(stdout).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("report.html")), "no report was written");
    let reading = thread::spawn(move || lines.for_each(drop));
    // The first signals may arrive before recoup prints the result.
    let code = (0..100).find_map(|_| {
        send("INT", &child);
        wait(&mut child, Duration::from_millis(200))
    });
    assert_eq!(code, Some(130));
    reading.join().unwrap();
}
