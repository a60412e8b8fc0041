//! The files of the canaries on a node, and the inspection of their processes and UDP flows.

use std::{collections::BTreeSet, fs};

use recoup_action::{
    action::ActionReport,
    canary::{ConntrackEntry, ContainerRef, DIRECTORY, JournalEntry, NodeInspection, UDP_PORT},
};
use recoup_node::WORKLOAD_PROGRAM;

use crate::{
    error::{Result, with_path},
    node::{Node, now, remove_file, write},
};

const STATIC_POD: &str = "/etc/kubernetes/manifests/recoup-canary.json";

fn journal_path() -> String {
    format!("{DIRECTORY}/journal")
}

/// Creates an empty journal.
pub fn prepare(node: &Node) -> Result<ActionReport> {
    write(&node.path(&journal_path()), "")?;
    Ok(ActionReport { changed: true, ..ActionReport::default() })
}

/// Writes the manifest of the static echo pod, or removes it.
pub fn set_static_pod(node: &Node, manifest: Option<&str>, copy: Option<u16>) -> Result<ActionReport> {
    let extension = copy.map_or("json".to_owned(), |copy| format!("{copy}.json"));
    let path = node.path(STATIC_POD).with_extension(&extension);
    let Some(manifest) = manifest else {
        return Ok(ActionReport { changed: remove_file(&path)?, ..ActionReport::default() });
    };
    // The kubelet ignores files whose names start with a dot. See
    // <https://kubernetes.io/docs/tasks/configure-pod-container/static-pod/>.
    let temporary = path.with_file_name(format!(".recoup-canary.{extension}"));
    write(&temporary, manifest)?;
    fs::rename(&temporary, &path).map_err(with_path(&path))?;
    Ok(ActionReport { changed: true, ..ActionReport::default() })
}

/// Removes the static pods and the journal.
pub fn remove(node: &Node) -> Result<ActionReport> {
    let mut report = ActionReport::default();
    for entry in fs::read_dir(node.path(STATIC_POD).with_file_name("")).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with("recoup-canary.") {
            report.changed |= remove_file(&entry.path())?;
        }
    }
    let directory = node.path(DIRECTORY);
    if directory.exists() {
        fs::remove_dir_all(&directory).map_err(with_path(&directory))?;
        report.changed = true;
    }
    Ok(report)
}

/// Inspects the canaries. The first `skip` entries of the journal are omitted.
pub fn inspect(node: &Node, skip: usize) -> Result<ActionReport> {
    let conntrack =
        node.text("/proc/net/nf_conntrack").or_else(|| node.run("conntrack", &["-L", "-p", "udp"]).ok());
    let processes = node.find_program(WORKLOAD_PROGRAM);
    let running = processes.iter().filter_map(|process| container_of(node, process.id.pid)).collect();
    let text = node.read_text(&journal_path())?;
    let entries = text.lines().filter_map(|line| serde_json::from_str::<JournalEntry>(line).ok());
    let inspection = NodeInspection {
        time: now().as_micros() as u64,
        journal: entries.skip(skip).collect(),
        running,
        conntrack: conntrack.as_deref().map(parse_conntrack),
    };
    Ok(ActionReport { canaries: Some(inspection), ..ActionReport::default() })
}

fn container_of(node: &Node, pid: u32) -> Option<ContainerRef> {
    let environment = node.list_items(pid, "environ");
    let variable =
        |name: &str| environment.iter().find_map(|entry| Some(entry.strip_prefix(name)?.to_owned()));
    Some(ContainerRef {
        pod: variable("POD_NAME=")?,
        uid: variable("POD_UID=")?,
        container: variable("CANARY_CONTAINER=")?,
    })
}

/// Returns the entries to the canaries' port whose destination is translated. A line lists the addresses of the request
/// first, and then those of the response.
fn parse_conntrack(table: &str) -> Vec<ConntrackEntry> {
    let parse = |line: &str| -> Option<ConntrackEntry> {
        let field = |key: &str, index: usize| {
            line.split_whitespace().filter_map(|word| word.strip_prefix(key)).nth(index)
        };
        let address =
            |key: &str, index: usize| Some(field(key, index)?.parse::<std::net::IpAddr>().ok()?.to_string());
        let entry = ConntrackEntry { service: address("dst=", 0)?, backend: address("src=", 1)? };
        (field("dport=", 0)?.parse() == Ok(UDP_PORT) && entry.service != entry.backend).then_some(entry)
    };
    table.lines().filter_map(parse).collect::<BTreeSet<ConntrackEntry>>().into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    #[test]
    fn only_translated_flows_to_the_canary_port_are_reported() {
        let table = "udp 17 29 src=10.1.0.5 dst=10.96.0.7 sport=4 dport=10903 [UNREPLIED] src=10.1.0.9 dst=10.1.0.5 sport=10903 dport=4\n\
                     udp 17 29 src=10.1.0.5 dst=10.1.0.9 sport=4 dport=10903 src=10.1.0.9 dst=10.1.0.5 sport=10903 dport=4\n\
                     udp 17 29 src=10.1.0.5 dst=10.96.0.10 sport=4 dport=53 src=10.1.0.2 dst=10.1.0.5 sport=53 dport=4\n";
        assert_eq!(
            parse_conntrack(table),
            [ConntrackEntry { service: "10.96.0.7".into(), backend: "10.1.0.9".into() }]
        );
    }

    #[test]
    fn the_undo_removes_every_file_and_is_idempotent() {
        let fake = FakeNode::new();
        prepare(&fake.node).unwrap();
        set_static_pod(&fake.node, Some("{}"), None).unwrap();
        set_static_pod(&fake.node, Some("[]"), Some(7)).unwrap();
        assert_eq!(fake.node.text(STATIC_POD).unwrap(), "{}");
        assert_eq!([(); 2].map(|()| remove(&fake.node).unwrap().changed), [true, false]);
        assert!(!fake.node.path(DIRECTORY).exists() && !fake.node.path(STATIC_POD).exists());
        assert!(!fake.node.path(STATIC_POD).with_extension("7.json").exists());
    }
}
