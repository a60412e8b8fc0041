//! Undos that the node carries out by itself after a time, even if nobody else is left to do it.
//!
//! The note about a pending undo survives a restart of the node. It is also the deadline: the timer first checks
//! whether its note still exists. So a deadline is cancelled by removing a file, without finding a process.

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
use crate::node::{Node, Result, now, remove_file, this_program, to_json, write};

/// The number of attempts at an undo, one second apart.
const ATTEMPTS: u32 = 5;

/// The file of a note.
fn note(node: &Node, id: &str) -> PathBuf {
    node.path(&format!("{NOTED_UNDOS}/{id}.json"))
}

/// Notes a pending undo, in place of an earlier one with the same id, and lets the node carry it out after that time.
pub fn set(node: &Node, id: &str, after: Span, undo: &NodeAction, step: u32) -> Result<ActionReport> {
    let token = format!("{}-{}", now().as_nanos(), std::process::id());
    let pending = Note { token: token.clone(), ..Note::new(step, undo) };
    write(&note(node, id), &to_json(&pending)?)?;
    // A node that is frozen or off by then cannot undo by itself: the caller runs the timer.
    let needs_caller = matches!(undo, NodeAction::Unpause | NodeAction::StartNode);
    let how = (!needs_caller).then(|| schedule(node, id, after, &token)).transpose()?;
    Ok(ActionReport { changed: true, how, ..ActionReport::default() })
}

/// Schedules this program with systemd or, failing that, with a detached process; returns which was used.
fn schedule(node: &Node, id: &str, after: Span, token: &str) -> Result<String> {
    let program = this_program()?;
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

/// Carries out a pending undo after this many milliseconds, unless it was cancelled or replaced by then. If it
/// fails, the note stays.
pub fn carry_out(node: &Node, id: &str, token: &str, millis: &str) -> Result<()> {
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
    // A note that has replaced this one meanwhile must stay.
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
    // An undo that has begun may finish: a partial undo is worse than a repeated one.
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
    use crate::node::tests::Lab;

    /// A node with a systemd that logs its arguments; no unit is active.
    fn lab() -> Lab {
        let lab = Lab::new();
        lab.command("systemctl", r#"echo "$*" >> "$LAB/asked"; [ "$1" != is-active ]"#);
        lab.command("systemd-run", r#"echo "systemd-run $*" >> "$LAB/asked""#);
        lab
    }

    const UNDO: NodeAction = NodeAction::StaticPodRestore { pod: StaticPod::Etcd };

    fn read_note(lab: &Lab, id: &str) -> Option<Note> {
        lab.node.read_note(&format!("{NOTED_UNDOS}/{id}.json")).unwrap()
    }

    #[test]
    fn a_node_that_is_frozen_or_off_only_notes_its_undo() {
        let lab = lab();
        for (id, undo) in [("run-2", NodeAction::Unpause), ("run-3", NodeAction::StartNode)] {
            let report = set(&lab.node, id, Span::seconds(9), &undo, 1).unwrap();
            assert!(report.changed && report.how.is_none() && read_note(&lab, id).is_some());
        }
        assert_eq!(lab.asked(), "", "it does nothing by itself");
    }

    #[test]
    fn an_undo_is_noted_until_it_was_carried_out() {
        let lab = lab();
        let report = set(&lab.node, "run-1", Span::millis(1500), &UNDO, 3).unwrap();
        assert_eq!(report.how.as_deref(), Some("systemd timer"));
        let note = read_note(&lab, "run-1").unwrap();
        assert_eq!((note.step, &note.undo), (3, &UNDO));
        let asked = lab.asked();
        let command = format!(" undo run-1 {} 0\n", note.token);
        assert!(asked.contains(" --on-active 1500ms ") && asked.ends_with(&command), "{asked}");

        lab.write("/etc/kubernetes/recoup-held/etcd.yaml", "kind: Pod\n");
        carry_out(&lab.node, "run-1", "another", "0").unwrap();
        assert!(read_note(&lab, "run-1").is_some(), "the deadline of an earlier note with this id");
        fs::create_dir_all(lab.node.path("/etc/kubernetes/manifests")).unwrap();
        carry_out(&lab.node, "run-1", &note.token, "50").unwrap();
        assert!(lab.node.path("/etc/kubernetes/manifests/etcd.yaml").exists());
        assert!(read_note(&lab, "run-1").is_none() && !clear(&lab.node, "run-1").unwrap().changed);
    }

    #[test]
    fn a_cancelled_undo_is_not_carried_out_and_a_failed_one_stays_noted() {
        let lab = lab();
        let set = || {
            let undo = NodeAction::UnitStart { unit: Unit::Kubelet };
            set(&lab.node, "run-1", Span::seconds(9), &undo, 1).unwrap();
            read_note(&lab, "run-1").unwrap().token
        };
        let token = set();
        assert!(clear(&lab.node, "run-1").unwrap().changed && !clear(&lab.node, "run-1").unwrap().changed);
        assert!(lab.asked().contains("stop recoup-run-1.timer\n"), "{}", lab.asked());
        carry_out(&lab.node, "run-1", &token, "0").unwrap();
        assert!(!lab.asked().contains("start kubelet.service"), "it was cancelled");
        let token = set();
        lab.command("systemctl", "exit 1");
        assert!(carry_out(&lab.node, "run-1", &token, "0").is_err());
        assert!(read_note(&lab, "run-1").is_some());
    }
}
