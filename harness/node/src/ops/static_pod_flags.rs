//! Changes and restores the command-line flags of static pods.
//!
//! When a suite changes flags, etcd members and API servers restart one at a time. Restarting them together would
//! itself be a fault.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::{MetadataExt as _, chown},
    path::Path,
};

use recoup_action::action::{ActionReport, Process};

use super::static_pod::{held_manifest, manifest};
use crate::{
    error::{Error, Result, with_path},
    node::{Node, create_folder_of, remove_with_folder},
};

/// Returns the backup path for a static pod's original manifest.
fn original(process: Process) -> String {
    format!("/etc/kubernetes/recoup-original/{process}.yaml")
}

/// Changes flags in a static pod's command, and backs up the original manifest. The flags must not need YAML
/// quoting, which suite validation ensures.
pub fn change(node: &Node, process: Process, flags: &BTreeMap<String, String>) -> Result<ActionReport> {
    let manifest = node.path(&manifest(process));
    let original = node.path(&original(process));
    if !manifest.exists() {
        return Err(Error::NoManifest { process });
    }
    create_folder_of(&original)?;
    if !original.exists() {
        let part = original.with_added_extension("part");
        copy(&manifest, &part)?;
        fs::rename(&part, &original).map_err(with_path(&original))?;
    }
    let mut text = fs::read_to_string(&manifest).map_err(with_path(&manifest))?;
    for (flag, value) in flags {
        text = with_flag(&text, flag, value).ok_or(Error::NoCommandList { process })?;
        // A flag in `args:` would override the new value, because the last occurrence wins.
        if text.lines().filter(|line| item_flag(line) == Some(flag.as_str())).count() > 1 {
            return Err(Error::FlagOverridden { process, flag: flag.clone() });
        }
    }
    // The kubelet would read a temporary file in the manifest directory, so write it elsewhere and rename it.
    // Starting from a copy preserves the owner and mode.
    let new = original.with_added_extension("new");
    copy(&manifest, &new)?;
    fs::write(&new, text).and_then(|()| fs::rename(&new, &manifest)).map_err(with_path(&manifest))?;
    Ok(ActionReport { changed: true, ..ActionReport::default() })
}

/// Copies a file with its owner and mode.
pub fn copy(from: &Path, to: &Path) -> Result<()> {
    let set_owner = |metadata: fs::Metadata| chown(to, Some(metadata.uid()), Some(metadata.gid()));
    fs::copy(from, to).and_then(|_| fs::metadata(from)).and_then(set_owner).map_err(with_path(to))
}

/// Returns the flag name in a command-line argument, for example `v` for `--v=2`.
fn flag_name(word: &str) -> Option<&str> {
    word.strip_prefix("--").map(|flag| flag.split_once('=').map_or(flag, |(name, _)| name))
}

/// Returns the flag name in a YAML list item, which may be quoted.
fn item_flag(line: &str) -> Option<&str> {
    flag_name(line.trim().strip_prefix("- ")?.trim().trim_matches(['"', '\'']))
}

/// The value of a flag in a manifest.
pub fn flag_value<'a>(manifest: &'a str, flag: &str) -> Option<&'a str> {
    let line = manifest.lines().rfind(|line| item_flag(line) == Some(flag))?;
    Some(line.split_once('=')?.1.trim().trim_matches(['"', '\'']))
}

/// Sets a flag in a manifest's `command`. Returns `None` unless `command` is a list with one item per line.
pub fn with_flag(manifest: &str, flag: &str, value: &str) -> Option<String> {
    let mut lines: Vec<&str> = manifest.lines().collect();
    let is_command = |line: &&str| line.trim().trim_start_matches("- ") == "command:";
    let first = lines.iter().position(is_command)? + 1;
    let (indent, _) = lines.get(first)?.split_once("- ").filter(|(indent, _)| indent.trim().is_empty())?;
    let dash = format!("{indent}- ");
    let mut items = lines.split_off(first);
    let rest = items.split_off(items.iter().take_while(|line| line.starts_with(&dash)).count());
    let is_flag = |line: &&str| item_flag(line) == Some(flag);
    let place = items.iter().position(is_flag).unwrap_or(items.len());
    items.retain(|line| !is_flag(line));
    let new = format!("{dash}--{flag}={value}");
    items.insert(place, &new);
    Some([lines, items, rest].concat().join("\n") + "\n")
}

/// Restores the original manifest. A pod that another fault has stopped stays stopped.
pub fn restore(node: &Node, process: Process) -> Result<ActionReport> {
    let mut target = node.path(&manifest(process));
    let held = node.path(&held_manifest(process));
    let original = node.path(&original(process));
    if !target.exists() && held.exists() {
        target = held;
    }
    let changed = original.exists();
    // Ignore a failed rename if a deadline restored the manifest concurrently.
    if changed
        && let Err(error) = fs::rename(&original, &target)
        && original.exists()
    {
        return Err(with_path(&original)(error));
    }
    for extension in ["part", "new"] {
        remove_with_folder(&original.with_added_extension(extension))?;
    }
    Ok(ActionReport { changed, ..ActionReport::default() })
}

/// Finds the processes of a static pod that run with all of these flags.
pub fn find_processes(node: &Node, process: Process, flags: &BTreeMap<String, String>) -> ActionReport {
    let mut processes = node.find_component(process);
    processes.retain(|process| {
        let arguments = node.list_items(process.id.pid, "cmdline");
        flags.iter().all(|(flag, value)| {
            let last = arguments.iter().rfind(|word| flag_name(word) == Some(flag.as_str()));
            last.is_some_and(|word| *word == format!("--{flag}={value}"))
        })
    });
    ActionReport { processes, ..ActionReport::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    const SCHEDULER: Process = Process::KubeScheduler;
    const MANIFEST: &str = "kind: Pod\nspec:\n  containers:\n  - command:\n    - kube-scheduler\n    - --leader-elect=true\n    \
                            - '--port=0'\n    image: x\n    args:\n    - --v=1\n";

    fn flags(name: &str, value: &str) -> BTreeMap<String, String> {
        BTreeMap::from([(name.to_owned(), value.to_owned())])
    }

    #[test]
    fn a_flag_is_changed_in_its_place_or_added_after_the_others() {
        let changed = with_flag(MANIFEST, "port", "9").unwrap();
        assert_eq!(changed, MANIFEST.replace("'--port=0'", "--port=9"), "arguments elsewhere stay");
        let line = "    - '--port=0'\n";
        let with_new_line = format!("{line}    - --leader-elect-lease-duration=60s\n");
        let added = with_flag(MANIFEST, "leader-elect-lease-duration", "60s").unwrap();
        assert_eq!(added, MANIFEST.replace(line, &with_new_line));
        for (manifest, expected) in [
            ("spec:\n  command:\n  - a", Some("spec:\n  command:\n  - a\n  - --b=3\n")),
            ("command:\n- a\n- --b=1\n- --b=2\nimage: x\n", Some("command:\n- a\n- --b=3\nimage: x\n")),
            ("kind: Pod\n", None),
            ("command: [a, b]\n", None),
            ("command:\nimage: x\n", None),
        ] {
            assert_eq!(with_flag(manifest, "b", "3").as_deref(), expected, "{manifest:?}");
        }
    }

    #[test]
    fn flags_are_changed_twice_and_restored_once() {
        let fake = FakeNode::new();
        let node = &fake.node;
        let path = fake.node.path(&manifest(SCHEDULER));
        let change = |name, value| change(node, SCHEDULER, &flags(name, value));
        assert!(change("port", "1").is_err(), "there is no such pod");
        fake.write(&manifest(SCHEDULER), MANIFEST);
        assert!(change("port", "1").unwrap().changed && change("port", "2").unwrap().changed);
        assert!(
            change("v", "2").unwrap_err().full_message().contains("also sets --v outside"),
            "`args:` would override it"
        );
        assert!(fs::read_to_string(&path).unwrap().contains("    - --port=2\n"));
        assert!(restore(node, SCHEDULER).unwrap().changed && !restore(node, SCHEDULER).unwrap().changed);
        assert_eq!(fs::read_to_string(&path).unwrap(), MANIFEST);
        assert!(!node.path("/etc/kubernetes/recoup-original").exists(), "files were left behind");
        // A pod that was stopped in the meantime stays stopped.
        change("port", "1").unwrap();
        let held = fake.write(&held_manifest(SCHEDULER), "changed");
        fs::remove_file(&path).unwrap();
        assert!(restore(node, SCHEDULER).unwrap().changed && !path.exists());
        assert_eq!(fs::read_to_string(held).unwrap(), MANIFEST);
    }

    #[test]
    fn processes_are_found_by_all_of_their_flags() {
        let fake = FakeNode::new();
        let scheduler = fake.start("kube-scheduler");
        assert_eq!(find_processes(&fake.node, SCHEDULER, &BTreeMap::new()).processes.len(), 1);
        assert_eq!(find_processes(&fake.node, SCHEDULER, &flags("port", "1")).processes, []);
        let words = format!("/proc/{}/cmdline", scheduler.0.id());
        fs::remove_file(fake.node.path(&words)).unwrap();
        fake.write(&words, "kube-scheduler\0--port=1\0--port=2\0");
        for (port, found) in [("1", 0), ("2", 1)] {
            let processes = find_processes(&fake.node, SCHEDULER, &flags("port", port)).processes;
            assert_eq!(processes.len(), found, "the last value counts, not {port}");
        }
    }
}
