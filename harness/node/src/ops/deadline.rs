//! Deadlines, at which the node undoes a fault by itself, even if recoup has crashed.
//!
//! Each pending undo has a note: a file that survives a node restart. The timer does nothing unless its note
//! still exists, so removing the file cancels the deadline.

use std::{
    fs,
    path::PathBuf,
    process::Stdio,
    time::{Duration, Instant},
};

use recoup_action::{
    action::{ActionReport, NodeAction},
    time::Span,
};
use recoup_node::{NOTED_UNDOS, Note};

use super::act;
use crate::{
    error::Result,
    node::{Node, agent_binary, now, remove_file, to_json, write},
};

/// The number of attempts at an undo, one second apart.
const ATTEMPTS: u32 = 5;

/// Returns the path of the note for a deadline.
fn note(node: &Node, id: &str) -> PathBuf {
    node.path(&format!("{NOTED_UNDOS}/{id}.json"))
}

/// Saves a pending undo, and schedules it to run when `after` has elapsed. Replaces any deadline with the
/// same `id`.
pub fn set(node: &Node, id: &str, after: Span, undo: &NodeAction, step: u32) -> Result<ActionReport> {
    let token = format!("{}-{}", now().as_nanos(), std::process::id());
    let pending = Note { token: token.clone(), ..Note::new(step, undo) };
    write(&note(node, id), &to_json(&pending)?)?;
    // A paused or stopped node cannot run the undo, so the caller runs the timer.
    let needs_caller = matches!(undo, NodeAction::Unpause | NodeAction::StartNode);
    let how = (!needs_caller).then(|| schedule(node, id, after, &token)).transpose()?;
    Ok(ActionReport { changed: true, how, ..ActionReport::default() })
}

/// Schedules the `undo` command with a systemd timer, or with a detached process as a fallback. Returns the
/// method used.
fn schedule(node: &Node, id: &str, after: Span, token: &str) -> Result<String> {
    let program = agent_binary()?;
    let millis = after.0.as_millis().to_string();
    let unit = format!("recoup-{id}");
    let after = format!("{millis}ms");
    let _ = node.run("systemctl", &["stop", &format!("{unit}.timer")]);
    let timer = ["--quiet", "--collect", "--unit", &unit, "--on-active", &after];
    let command = ["--timer-property", "AccuracySec=100ms", &program, "undo", id, token, "0"];
    if node.run("systemd-run", &[timer.as_slice(), &command].concat()).is_ok() {
        return Ok("systemd timer".to_owned());
    }
    node.start_agent(&["undo", id, token, &millis], Stdio::null())?;
    Ok("detached process".to_owned())
}

/// Performs a pending undo after `millis` milliseconds, unless it was cancelled or replaced. Keeps the note
/// if the undo fails.
pub fn execute(node: &Node, id: &str, token: &str, millis: &str) -> Result<()> {
    let after = Duration::from_millis(millis.parse().unwrap_or_default());
    let began = Instant::now();
    let file = note(node, id);
    let read = || {
        let note: Note = serde_json::from_slice(&fs::read(&file).ok()?).ok()?;
        (note.token == token).then_some(note)
    };
    let note = loop {
        let Some(note) = read() else { return Ok(()) };
        let left = after.saturating_sub(began.elapsed());
        if left.is_zero() {
            break note;
        }
        node.pause(left.min(Duration::from_secs(1)));
    };
    for attempt in 1.. {
        match act(node, &note.undo) {
            Ok(_) => break,
            Err(error) if attempt >= ATTEMPTS => return Err(error),
            Err(_) => node.pause(Duration::from_secs(1)),
        }
    }
    // Keep the file if a newer note has replaced this one.
    if read().is_some() {
        remove_file(&file)?;
    }
    Ok(())
}

/// Cancels a deadline. The note is removed first, so a timer that fires afterwards finds nothing to do.
pub fn clear(node: &Node, id: &str) -> Result<ActionReport> {
    let changed = remove_file(&note(node, id))?;
    let timer = format!("recoup-{id}.timer");
    let service = format!("recoup-{id}.service");
    // Wait for a running undo to finish, because a partial undo is worse than a repeated one.
    let is_over = || node.run("systemctl", &["is-active", "--quiet", &service]).is_err();
    node.wait_until(is_over, 100, Duration::from_millis(100));
    let _ = node.run("systemctl", &["stop", &timer]);
    let _ = node.run("systemctl", &["reset-failed", &timer, &service]);
    Ok(ActionReport { changed, ..ActionReport::default() })
}

#[cfg(test)]
mod tests {
    use recoup_action::action::{StaticPod, Unit};

    use super::*;
    use crate::node::tests::FakeNode;

    /// A node with a systemd that logs its arguments; no unit is active.
    fn fake() -> FakeNode {
        let fake = FakeNode::new();
        fake.command("systemctl", r#"echo "$*" >> "$ROOT/calls"; [ "$1" != is-active ]"#);
        fake.command("systemd-run", r#"echo "systemd-run $*" >> "$ROOT/calls""#);
        fake
    }

    const UNDO: NodeAction = NodeAction::StaticPodRestore { pod: StaticPod::Etcd };

    fn read_note(fake: &FakeNode, id: &str) -> Option<Note> {
        fake.node.read_note(&format!("{NOTED_UNDOS}/{id}.json")).unwrap()
    }

    #[test]
    fn a_node_that_is_frozen_or_off_only_notes_its_undo() {
        let fake = fake();
        for (id, undo) in [("run-2", NodeAction::Unpause), ("run-3", NodeAction::StartNode)] {
            let report = set(&fake.node, id, Span::seconds(9), &undo, 1).unwrap();
            assert!(report.changed && report.how.is_none() && read_note(&fake, id).is_some());
        }
        assert_eq!(fake.calls(), "", "the node starts no timer");
    }

    #[test]
    fn an_undo_is_noted_until_it_was_carried_out() {
        let fake = fake();
        let report = set(&fake.node, "run-1", Span::millis(1500), &UNDO, 3).unwrap();
        assert_eq!(report.how.as_deref(), Some("systemd timer"));
        let note = read_note(&fake, "run-1").unwrap();
        assert_eq!((note.step, &note.undo), (3, &UNDO));
        let calls = fake.calls();
        let command = format!(" undo run-1 {} 0\n", note.token);
        assert!(calls.contains(" --on-active 1500ms ") && calls.ends_with(&command), "{calls}");

        fake.write("/etc/kubernetes/recoup-held/etcd.yaml", "kind: Pod\n");
        execute(&fake.node, "run-1", "another", "0").unwrap();
        assert!(read_note(&fake, "run-1").is_some(), "the deadline of an earlier note with this id");
        fs::create_dir_all(fake.node.path("/etc/kubernetes/manifests")).unwrap();
        execute(&fake.node, "run-1", &note.token, "50").unwrap();
        assert!(fake.node.path("/etc/kubernetes/manifests/etcd.yaml").exists());
        assert!(read_note(&fake, "run-1").is_none() && !clear(&fake.node, "run-1").unwrap().changed);
    }

    #[test]
    fn a_cancelled_undo_is_not_carried_out_and_a_failed_one_stays_noted() {
        let fake = fake();
        let set = || {
            let undo = NodeAction::UnitStart { unit: Unit::Kubelet };
            set(&fake.node, "run-1", Span::seconds(9), &undo, 1).unwrap();
            read_note(&fake, "run-1").unwrap().token
        };
        let token = set();
        assert!(clear(&fake.node, "run-1").unwrap().changed && !clear(&fake.node, "run-1").unwrap().changed);
        assert!(fake.calls().contains("stop recoup-run-1.timer\n"), "{}", fake.calls());
        execute(&fake.node, "run-1", &token, "0").unwrap();
        assert!(!fake.calls().contains("start kubelet.service"), "the undo was cancelled");
        let token = set();
        fake.command("systemctl", "exit 1");
        assert!(execute(&fake.node, "run-1", &token, "0").is_err());
        assert!(read_note(&fake, "run-1").is_some());
    }
}
