//! Tests that an undo log survives the death of its process and a full disk.

use super::*;

fn register_undo(undo_log: &UndoLog, node: &str) -> u64 {
    undo_log.register_undo(ProviderKind::Kind, "c", node, 1, NodeAction::Unpause).unwrap().id
}

#[test]
fn pending_undos_are_found_by_the_next_process_latest_first() {
    let runs = tempfile::tempdir().unwrap();
    let dir = runs.path().join("run");
    std::fs::create_dir(&dir).unwrap();
    let undo_log = UndoLog::open(&dir).unwrap();
    let a = register_undo(&undo_log, "a");
    let _b = register_undo(&undo_log, "b");
    let _c = register_undo(&undo_log, "c");
    undo_log.done(a).unwrap();
    assert!(
        matches!(UndoLog::open(&dir), Err(UndoLogError::Busy { .. })),
        "a live run's undo log was opened"
    );
    assert!(find(runs.path()).unwrap().unhealed.is_empty(), "a live run was listed");
    drop(undo_log);
    let found = find(runs.path()).unwrap().unhealed;
    let nodes: Vec<_> = found[0].1.pending().into_iter().map(|entry| entry.node).collect();
    assert_eq!(nodes, ["c", "b"]);
}

#[test]
fn the_undos_of_a_further_job_are_found() {
    let runs = tempfile::tempdir().unwrap();
    let dir = runs.path().join("run/jobs/job");
    std::fs::create_dir_all(&dir).unwrap();
    register_undo(&UndoLog::open(&dir).unwrap(), "a");
    assert_eq!(find(runs.path()).unwrap().unhealed[0].0, dir);
}

#[test]
fn a_line_truncated_by_a_crash_is_skipped_and_later_lines_are_read() {
    let dir = tempfile::tempdir().unwrap();
    let undo_log = UndoLog::open(dir.path()).unwrap();
    register_undo(&undo_log, "a");
    drop(undo_log);
    let path = dir.path().join(FILE);
    let mut text = std::fs::read_to_string(&path).unwrap();
    text.push_str("{\"armed\":{\"id\":2,\"prov");
    std::fs::write(&path, text).unwrap();
    let undo_log = UndoLog::open(dir.path()).unwrap();
    register_undo(&undo_log, "b");
    drop(undo_log);
    assert_eq!(UndoLog::open(dir.path()).unwrap().pending().len(), 2);
}

/// Undo logs of other versions in a folder of runs, as text.
fn foreign(undo_logs: &[(&str, &str)]) -> tempfile::TempDir {
    let runs = tempfile::tempdir().unwrap();
    for (run, text) in undo_logs {
        std::fs::create_dir(runs.path().join(run)).unwrap();
        std::fs::write(runs.path().join(run).join(FILE), text).unwrap();
    }
    runs
}

#[test]
fn an_undo_log_of_another_version_blocks_only_clusters_that_it_may_have_undos_for() {
    let armed = r#"{"armed":{"id":1,"provider":"kind","cluster":"c","node":"n","undo":{"do":"unheardOf"}}}"#;
    let runs = foreign(&[
        ("later", &format!("{{\"format\":{{\"version\":9,\"recoup\":\"9.1.0\"}}}}\n{armed}\n")),
        ("undone", &format!("{armed}\n{{\"done\":1}}\n{{\"new\":true}}\n")),
    ]);
    let dir = runs.path().join("readable");
    std::fs::create_dir(&dir).unwrap();
    register_undo(&UndoLog::open(&dir).unwrap(), "a");
    let found = find(runs.path()).unwrap();
    assert_eq!(found.unhealed.len(), 1, "the readable undo log is still found");
    let [later, undone] = &found.unreadable[..] else { panic!("{:?}", found.unreadable) };
    assert!(later.path.ends_with("later/ledger.jsonl"));
    assert!(later.why.contains("format 9, written by recoup 9.1.0"), "{}", later.why);
    later.check(ProviderKind::Kind, "another").unwrap();
    later.check(ProviderKind::Sim, "c").unwrap();
    let error = later.check(ProviderKind::Kind, "c").unwrap_err().to_string();
    assert!(error.contains("may list undos for cluster \"c\"") && error.contains("ledger.jsonl"), "{error}");
    undone.check(ProviderKind::Kind, "c").unwrap();
}

#[test]
fn the_format_line_is_written_once_and_is_optional_when_reading() {
    let dir = tempfile::tempdir().unwrap();
    register_undo(&UndoLog::open(dir.path()).unwrap(), "a");
    register_undo(&UndoLog::open(dir.path()).unwrap(), "b");
    let text = std::fs::read_to_string(dir.path().join(FILE)).unwrap();
    assert!(text.starts_with("{\"format\":{\"version\":7,"), "{text}");
    assert_eq!(text.matches("format").count(), 1, "{text}");
    let old = text.lines().skip(1).collect::<Vec<_>>().join("\n") + "\n";
    std::fs::write(dir.path().join(FILE), old).unwrap();
    assert_eq!(UndoLog::open(dir.path()).unwrap().pending().len(), 2);
}

#[test]
fn an_undo_log_stays_usable_after_a_full_disk() {
    let dir = tempfile::tempdir().unwrap();
    let undo_log = UndoLog::open(dir.path()).unwrap();
    let first = register_undo(&undo_log, "a");
    let full = OpenOptions::new().write(true).open("/dev/full").unwrap();
    let file = std::mem::replace(&mut lock(&undo_log.file).file, full);
    let rejected = undo_log.register_undo(ProviderKind::Kind, "c", "b", 1, NodeAction::Unpause);
    assert!(
        matches!(rejected, Err(UndoLogError::File { .. })),
        "a fault must not be injected unless its undo is on disk"
    );
    assert!(undo_log.done(first).is_err());
    assert!(undo_log.pending().is_empty(), "a completed undo counts as done even if the write failed");
    lock(&undo_log.file).file = file;
    register_undo(&undo_log, "b");
    drop(undo_log);
    let nodes: Vec<_> = UndoLog::open(dir.path()).unwrap().pending().into_iter().map(|e| e.node).collect();
    assert_eq!(nodes, ["b", "a"], "undone again at worst");
}

#[tokio::test(start_paused = true)]
async fn a_hanging_disk_is_an_error_and_does_not_block_readers() {
    let dir = tempfile::tempdir().unwrap();
    let undo_log = UndoLog::open(dir.path()).unwrap();
    let id = register_undo(&undo_log, "a");
    let (disk, hangs) = std::sync::mpsc::channel::<()>();
    let file = Arc::clone(&undo_log.file);
    std::thread::spawn(move || {
        let _held = lock(&file);
        hangs.recv().ok();
    });
    while undo_log.file.try_lock().is_ok() {
        tokio::task::yield_now().await;
    }
    let done = tokio::spawn({
        let undo_log = undo_log.clone();
        async move { undo_log.write_within_limit(move |undo_log| undo_log.done(id)).await }
    });
    // Paused time does not advance while a blocking thread runs.
    while !undo_log.pending().is_empty() {
        tokio::task::yield_now().await;
    }
    tokio::time::advance(DISK_LIMIT).await;
    let error = done.await.unwrap().unwrap_err().to_string();
    assert!(error.contains("writing to the disk timed out after 30 s"), "{error}");
    drop(disk);
}

#[test]
fn deadlines_are_named_after_run_and_entry_in_letters_digits_and_dashes() {
    let runs = tempfile::tempdir().unwrap();
    let dir = runs.path().join("20250102T030405Z-1_x");
    std::fs::create_dir(&dir).unwrap();
    let undo_log = UndoLog::open(&dir).unwrap();
    let entry = undo_log.register_undo(ProviderKind::Kind, "c", "n", 1, NodeAction::Unpause).unwrap();
    assert_eq!(entry.deadline.as_deref(), Some("20250102T030405Z-1-x-1"));
}

/// Otherwise, a finished run would look active while any child process is between `fork` and `exec`.
#[test]
fn a_dropped_undo_log_is_unlocked_even_if_a_child_process_has_inherited_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let undo_log = UndoLog::open(dir.path()).unwrap();
    let _inherited = lock(&undo_log.file).file.try_clone().unwrap();
    drop(undo_log);
    UndoLog::open(dir.path()).unwrap();
}
