//! What all procedures share: their folder, the mark of a cluster in doubt, and their reports.

use std::{fs, io, os::unix::fs::DirBuilderExt as _, path::Path, time::Duration};

use recoup_action::{action::ActionReport, maintenance::Condition};
use recoup_node::{DOUBT, WORK};

use super::layout::Layout;
use crate::node::{Node, Result, remove_file, with_path, write};

/// The path of a procedure's file.
pub fn file(name: &str) -> String {
    format!("{WORK}/{name}")
}

/// Marks the cluster, and creates the folder. Only root may read it: a snapshot contains every Secret.
pub fn doubt(node: &Node, why: &str) -> Result<ActionReport> {
    write(&node.path(DOUBT), why)?;
    // An undo of this procedure must not bring back the data from before an earlier one.
    remove_scratch(node)?;
    let folder = node.path(WORK);
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder).map_err(with_path(&folder))?;
    Ok(changed())
}

/// Removes the mark last, so that no later undo finds the files of this procedure.
pub fn trust(node: &Node) -> Result<ActionReport> {
    remove_scratch(node)?;
    remove_tree(&node.path(WORK))?;
    Ok(ActionReport { changed: remove_file(&node.path(DOUBT))?, ..ActionReport::default() })
}

fn remove_scratch(node: &Node) -> Result<()> {
    Layout::read(node).map_or(Ok(()), |layout| remove_tree(&node.path(&layout.scratch)))
}

pub fn remove_tree(path: &Path) -> Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(with_path(path)(error)),
        _ => Ok(()),
    }
}

pub fn changed() -> ActionReport {
    ActionReport { changed: true, ..ActionReport::default() }
}

/// The report of something that was seen, or of why it was not; that may still change.
pub fn so_far(seen: Result<String>) -> ActionReport {
    report(seen, false)
}

/// The same if it will not change.
pub fn finally(seen: Result<String>) -> ActionReport {
    report(seen, true)
}

fn report(seen: Result<String>, is_final: bool) -> ActionReport {
    let holds = seen.is_ok();
    let seen = seen.unwrap_or_else(|why| why);
    ActionReport { condition: Some(Condition { holds, is_final, seen }), ..ActionReport::default() }
}

/// Tries something for at most that time.
pub fn insist<T>(node: &Node, limit: Duration, once: impl Fn() -> Result<T>) -> Result<T> {
    let began = std::time::Instant::now();
    loop {
        match once() {
            Err(_) if began.elapsed() < limit => node.pause(Duration::from_millis(500)),
            result => return result,
        }
    }
}
