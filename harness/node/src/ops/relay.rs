//! Starts and stops the [relay](crate::relay).

use std::{io, process::Stdio, time::Duration};

use recoup_action::{
    action::{ActionReport, ProcessId, ProcessState, Signal},
    relay::RelaySettings,
};

use crate::{
    error::{Error, Result},
    node::{Node, remove_with_folder, to_json},
    relay::{PROCESS_FILE, remove_rules},
};

const PERIOD: Duration = Duration::from_millis(10);

fn process(node: &Node) -> Option<ProcessState> {
    node.find_process(&node.read_note::<ProcessId>(PROCESS_FILE).ok()??)
}

/// Starts a relay, replacing any running relay, and waits until it listens.
pub fn start(node: &Node, settings: &RelaySettings) -> Result<ActionReport> {
    stop(node)?;
    let mut child = node.start_agent(&["relay", &to_json(settings)?], Stdio::piped())?;
    node.wait_until(|| process(node).is_some() || node.stat(child.id()).is_none(), 1000, PERIOD);
    if process(node).is_some() {
        return Ok(ActionReport { changed: true, ..ActionReport::default() });
    }
    // Fails if the relay has already exited.
    let _ = child.kill();
    let error_output =
        child.stderr.take().and_then(|stderr| io::read_to_string(stderr).ok()).unwrap_or_default();
    Err(Error::HelperStart { command: "relay", stderr: error_output.trim().to_owned() })
}

/// Stops the relay. Removes the rules first, so that disconnected clients reconnect directly to the API
/// server.
pub fn stop(node: &Node) -> Result<ActionReport> {
    let mut changed = remove_rules(node)?;
    if node.signal(Signal::Kill, process(node).into_iter().collect()).changed {
        node.wait_until(|| process(node).is_none(), 500, PERIOD);
        // The relay may have added rules again before it was killed.
        remove_rules(node)?;
        changed = true;
    }
    changed |= remove_with_folder(&node.path(PROCESS_FILE))?;
    Ok(ActionReport { changed, ..ActionReport::default() })
}
