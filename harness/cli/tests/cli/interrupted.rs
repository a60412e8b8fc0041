//! Stopped runs. After Ctrl-C a run cleans up by itself; after SIGKILL the reaper or `recoup heal` must do it.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
};

use recoup_engine::EVENTS;

use super::{assert_no_undo_is_pending, make_old, only_run, read, recoup, run_recoup, send};

/// Starts a simulated run of several experiments, and returns once its first fault is in place.
fn in_mid_fault(dir: &Path) -> (Child, BufReader<std::process::ChildStderr>) {
    let args =
        ["run", "-v", "--cluster", "sim", "--seed", "1", "controller-manager/lease-expiry/stop", "etcd"];
    let mut command = recoup(dir, &args);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stderr = BufReader::new(child.stderr.take().unwrap());
    let mut line = String::new();
    while !line.contains("evidence: ") {
        line.clear();
        assert_ne!(stderr.read_line(&mut line).unwrap(), 0, "the run exited before it injected a fault");
    }
    (child, stderr)
}

#[test]
fn ctrl_c_rolls_back_writes_the_reports_and_exits_with_130() {
    for signal in ["INT", "TERM", "HUP"] {
        let dir = tempfile::tempdir().unwrap();
        let (child, stderr) = in_mid_fault(dir.path());
        send(signal, &child);
        let rest: Vec<String> = stderr.lines().map(Result::unwrap).collect();
        let (code, stdout, _) = read(&child.wait_with_output().unwrap());
        assert_eq!(code, 130, "{stdout}\n{}", rest.join("\n"));
        for says in ["interrupted: undoing", "undone: SIGCONT", "report.html", "error: interrupted"] {
            assert!(rest.iter().any(|line| line.contains(says)), "{says:?} is missing:\n{}", rest.join("\n"));
        }
        assert!(stdout.contains("Results may be incomplete: the run was interrupted"), "{stdout}");
        let record = only_run(dir.path());
        assert!(record.join("junit.xml").exists() && record.join("results.json").exists());
        assert_no_undo_is_pending(dir.path());
    }
}

#[test]
fn a_killed_run_can_be_healed_judged_and_reported() {
    let dir = tempfile::tempdir().unwrap();
    let (mut child, _stderr) = in_mid_fault(dir.path());
    child.kill().unwrap();
    child.wait().unwrap();
    let record = only_run(dir.path());
    make_old(&record.join("ledger.jsonl"));
    let (code, stdout, stderr) = run_recoup(dir.path(), &["heal"]);
    assert_eq!(code, 3, "{stdout}{stderr}");
    assert!(stdout.contains("SIGCONT to kube-controller-manager"), "{stdout}");
    let (code, stdout, stderr) = run_recoup(dir.path(), &["judge", record.to_str().unwrap()]);
    assert_eq!(code, 3, "{stdout}{stderr}");
    assert!(stderr.contains("the run did not end properly"), "{stderr}");
    assert!(stdout.contains("has no recorded verdict"), "{stdout}");
    let (code, stdout, _) = run_recoup(dir.path(), &["report", record.to_str().unwrap(), "--output=junit"]);
    assert_eq!((code, stdout.starts_with("<?xml")), (0, true), "{stdout}");
}

/// Creates the directory of a run that was killed before it deleted its cluster. The cluster was simulated,
/// so it is already gone.
fn left_by_a_dead_run(dir: &Path) -> PathBuf {
    let run = dir.join("recoup-runs/dead");
    fs::create_dir_all(&run).unwrap();
    let creation = r#"{"making":{"provider":"sim","cluster":"recoup-ha","delete":true}}"#;
    fs::write(run.join("ledger.jsonl"), format!("{creation}\n")).unwrap();
    run
}

/// Starts a reaper for the run.
fn start_reaper(dir: &Path, run: &Path) -> Child {
    let mut command = recoup(dir, &["reap", run.to_str().unwrap()]);
    let mut reaper = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(reaper.stdout.take().unwrap()).read_line(&mut line).unwrap();
    assert_eq!(line, "watching\n");
    reaper
}

#[test]
fn the_reaper_starts_when_the_pipe_closes_and_ignores_signals() {
    let dir = tempfile::tempdir().unwrap();
    let run = left_by_a_dead_run(dir.path());
    let undo_log = || fs::read_to_string(run.join("ledger.jsonl")).unwrap();
    let mut reaper = start_reaper(dir.path(), &run);
    for signal in ["INT", "TERM", "HUP", "QUIT"] {
        send(signal, &reaper);
    }
    assert!(reaper.try_wait().unwrap().is_none() && !undo_log().contains("settled"));
    drop(reaper.stdin.take());
    assert!(reaper.wait().unwrap().success());
    assert!(undo_log().ends_with("{\"settled\":\"recoup-ha\"}\n"), "{}", undo_log());
    let log = fs::read_to_string(run.join("reaper.log")).unwrap();
    assert!(
        log.contains("without undoing its faults") && log.contains("incomplete cluster recoup-ha"),
        "{log}"
    );
    assert_no_undo_is_pending(dir.path());
}

#[test]
fn a_dismissed_reaper_does_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let run = left_by_a_dead_run(dir.path());
    let mut reaper = start_reaper(dir.path(), &run);
    std::io::Write::write_all(&mut reaper.stdin.take().unwrap(), b"end\n").unwrap();
    assert!(reaper.wait().unwrap().success());
    assert!(!fs::read_to_string(run.join("ledger.jsonl")).unwrap().contains("settled"));
}

/// A simulated run whose files are limited to `blocks` blocks of 512 bytes (the unit of POSIX `ulimit`). Writes beyond
/// the limit fail, as on a full disk.
fn run_within(dir: &Path, blocks: Option<usize>) -> Output {
    let limit = blocks.map_or("unlimited".to_owned(), |blocks| blocks.to_string());
    let script = format!("trap '' XFSZ; ulimit -f {limit}; exec \"$0\" \"$@\"");
    let run = recoup(dir, &["run", "-v", "--cluster", "sim", "--seed", "1", "etcd/quorum-loss"]);
    let mut command = Command::new("sh");
    command.args(["-c", &script]).arg(run.get_program()).args(run.get_args()).current_dir(dir).env_clear();
    command.envs(run.get_envs().filter_map(|(name, value)| Some((name, value?)))).output().unwrap()
}

/// The complete lines of a record, which may be truncated.
fn lines(record: &[u8]) -> Vec<String> {
    BufReader::new(zstd::Decoder::new(record).unwrap()).lines().map_while(Result::ok).collect()
}

#[cfg(target_os = "linux")]
#[test]
fn a_full_disk_during_a_fault_rolls_back_keeps_the_record_and_exits_with_7() {
    let complete = tempfile::tempdir().unwrap();
    let (code, stdout, stderr) = read(&run_within(complete.path(), None));
    assert_eq!(code, 0, "{stdout}{stderr}");
    let complete = fs::read(only_run(complete.path()).join(EVENTS)).unwrap();
    // Put the limit halfway between the second fault's evidence and the first undo.
    let until = |event: &str, times: usize| {
        let all: Vec<usize> = (0..=complete.len() / 512).collect();
        all.partition_point(|blocks| {
            lines(&complete[..blocks * 512]).iter().filter(|line| line.contains(event)).count() < times
        })
    };
    let broken = until("\"evidence\"", 2);
    let undone = until("\"undone\"", 1);
    assert!(undone > broken + 4, "the limit must be reached during the fault: {broken}, {undone}");
    let blocks = usize::midpoint(broken, undone);

    let dir = tempfile::tempdir().unwrap();
    let (code, stdout, stderr) = read(&run_within(dir.path(), Some(blocks)));
    assert_eq!(code, 7, "{stdout}{stderr}");
    assert!(stderr.contains("events.jsonl.zst: File too large"), "{stderr}");
    assert!(stderr.contains("undone: "), "{stderr}");
    let record = only_run(dir.path());
    let cut = fs::read(record.join(EVENTS)).unwrap();
    assert_eq!(cut.len(), blocks * 512, "the record must keep every byte that was written");
    // Skip the first line, which contains the run's name.
    let complete = lines(&complete);
    let cut = lines(&cut);
    assert!(cut.iter().filter(|line| line.contains("\"evidence\"")).count() >= 2);
    assert_eq!(complete[1..cut.len()], cut[1..]);
    let undo_log = fs::read_to_string(record.join("ledger.jsonl")).unwrap();
    assert_eq!(undo_log.matches("\"armed\"").count(), undo_log.matches("\"done\"").count(), "{undo_log}");
    assert_no_undo_is_pending(dir.path());
    let (code, _, stderr) = run_recoup(dir.path(), &["judge", record.to_str().unwrap()]);
    assert_eq!(code, 3, "{stderr}");
}
