//! Helpers for all procedures: the working directory, the marker of a dirty cluster, and reports.

use std::{fs, io, os::unix::fs::DirBuilderExt as _, path::Path, time::Duration};

use recoup_action::{action::ActionReport, maintenance::Condition};
use recoup_node::{DIRTY_MARKER, WORK};

use super::layout::Layout;
use crate::{
    error::{Result, with_path},
    node::{Node, remove_file, write},
};

/// Returns the path of a file in the working directory.
pub fn file(name: &str) -> String {
    format!("{WORK}/{name}")
}

/// Marks the cluster as dirty, and creates the working directory. Only root may read the directory, because
/// an etcd snapshot contains every Secret.
pub fn mark_dirty(node: &Node, why: &str) -> Result<ActionReport> {
    write(&node.path(DIRTY_MARKER), why)?;
    // An undo of this procedure must not restore the backup of an earlier procedure.
    remove_scratch(node)?;
    let folder = node.path(WORK);
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder).map_err(with_path(&folder))?;
    Ok(changed())
}

/// Marks the cluster as clean. Removes the procedure's files first, so that no later undo finds them.
pub fn mark_clean(node: &Node) -> Result<ActionReport> {
    remove_scratch(node)?;
    remove_tree(&node.path(WORK))?;
    Ok(ActionReport { changed: remove_file(&node.path(DIRTY_MARKER))?, ..ActionReport::default() })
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

/// Reports a condition that may still change. The condition holds if `seen` is `Ok`.
pub fn interim_report(seen: Result<String>) -> ActionReport {
    report(seen, false)
}

/// Reports a condition that will not change, so that the caller stops polling.
pub fn final_report(seen: Result<String>) -> ActionReport {
    report(seen, true)
}

fn report(seen: Result<String>, is_final: bool) -> ActionReport {
    let holds = seen.is_ok();
    let seen = seen.unwrap_or_else(|error| error.full_message());
    ActionReport { condition: Some(Condition { holds, is_final, seen }), ..ActionReport::default() }
}

/// Retries `once` every 500 ms until it succeeds. Returns the last error when `limit` has elapsed.
pub fn retry<T>(node: &Node, limit: Duration, once: impl Fn() -> Result<T>) -> Result<T> {
    let began = std::time::Instant::now();
    loop {
        match once() {
            Err(_) if began.elapsed() < limit => node.pause(Duration::from_millis(500)),
            result => return result,
        }
    }
}
