//! Stops static pods and other containers, and prevents the kubelet from restarting them.
//!
//! To keep a static pod down, the agent freezes the container's runtime shim and then kills the process. The kubelet
//! does not notice, so no restart back-off builds up. Moving the manifest is a separate fault, `manifestRemoved`,
//! because recovery from it takes much longer.

use std::{fs, time::Duration};

use recoup_action::action::{ActionReport, Process, ProcessId, ProcessState, Signal};

use crate::{
    error::{Error, Result, with_path},
    node::{Node, create_folder_of, file_name, list, remove_with_folder, to_json, write},
    process::add_process,
};

const MANIFESTS: &str = "/etc/kubernetes/manifests";

/// Returns the path of a component's static pod manifest.
pub fn manifest(process: Process) -> String {
    format!("{MANIFESTS}/{process}.yaml")
}

/// Returns the path of the manifest while the pod is stopped. It is on the same file system, so the move is
/// atomic.
pub fn held_manifest(process: Process) -> String {
    format!("/etc/kubernetes/recoup-held/{process}.yaml")
}

/// The file that lists the container runtime's processes that are frozen for a pod.
fn frozen_list(process: Process) -> String {
    format!("/etc/kubernetes/recoup-held/{process}.frozen")
}

/// Fails if a copy of the manifest would keep the pod running. The kubelet reads every file whose name does
/// not start with a dot: <https://kubernetes.io/docs/tasks/configure-pod-container/static-pod/>.
pub fn reject_duplicate_manifests(node: &Node, process: Process) -> Result<()> {
    let own = manifest(process);
    let defines_pod = |text: String| match serde_json::from_str::<serde_json::Value>(&text) {
        Ok(pod) => pod["metadata"]["name"] == process.to_string(),
        Err(_) => {
            let metadata = text.lines().skip_while(|line| line.trim_end() != "metadata:").skip(1);
            metadata
                .take_while(|line| line.starts_with(' '))
                .any(|line| line.trim_end() == format!("  name: {process}"))
        }
    };
    let names = list(&node.path(MANIFESTS)).into_iter().map(|path| file_name(&path));
    let files = names.filter(|name| !name.starts_with('.')).map(|name| format!("{MANIFESTS}/{name}"));
    let copies: Vec<String> =
        files.filter(|file| *file != own && node.text(file).is_some_and(defines_pod)).collect();
    if copies.is_empty() {
        return Ok(());
    }
    Err(Error::DuplicateManifests { process, copies })
}

/// Moves a static pod's manifest away, so that the kubelet does not restart the pod. With `kill`, also kills
/// its process.
pub fn hold_manifest(node: &Node, process: Process, kill: bool) -> Result<ActionReport> {
    let manifest = node.path(&manifest(process));
    let held = node.path(&held_manifest(process));
    let mut processes = node.find_component(process);
    let mut report = ActionReport::default();
    if manifest.exists() {
        create_folder_of(&held)?;
        fs::rename(&manifest, &held).map_err(with_path(&manifest))?;
        report.changed = true;
    } else if !held.exists() {
        return Err(Error::NoManifest { process });
    }
    if !kill {
        return Ok(ActionReport { processes, ..report });
    }
    for _ in 0..=100 {
        let killed = node.signal(Signal::Kill, processes);
        report.changed |= killed.changed;
        killed.processes.into_iter().for_each(|process| add_process(&mut report, process));
        // The kubelet may restart the process once before it notices that the manifest is gone.
        processes = node.find_component(process);
        if processes.is_empty() {
            return Ok(report);
        }
        node.pause(Duration::from_millis(50));
    }
    Err(Error::StillRunning { process })
}

/// Freezes the container runtime's monitor process (containerd's shim or CRI-O's conmon), and then terminates
/// the pod's process. The frozen monitor cannot report the exit, so the kubelet does not restart the
/// container.
pub fn freeze_runtime(node: &Node, process: Process, kill: bool) -> Result<ActionReport> {
    let found = node.find_component(process);
    if found.is_empty() {
        return match node.path(&frozen_list(process)).exists() {
            true => Ok(ActionReport::default()),
            false => Err(Error::NotRunning { process }),
        };
    }
    if let Err(error) = found.iter().try_for_each(|child| freeze_parent(node, process, child)) {
        // Roll back: thaw the parents that were already frozen.
        thaw_runtime(node, process)?;
        return Err(error);
    }
    let report = node.signal(if kill { Signal::Kill } else { Signal::Term }, found);
    Ok(ActionReport { changed: true, ..report })
}

fn freeze_parent(node: &Node, process: Process, child: &ProcessState) -> Result<()> {
    let parent = node.stat(child.id.pid).and_then(|stat| node.process_state(stat.parent));
    let parent = parent.ok_or(Error::ExitedEarly { process })?;
    let name = node.short_name_of(parent.id.pid).unwrap_or_default();
    if !name.starts_with("containerd-shim") && !name.starts_with("conmon") {
        return Err(Error::UnknownRuntime { process, parent: name });
    }
    // Save the process ID before freezing the process, so that an undo always finds it.
    let mut frozen: Vec<ProcessId> = node.read_note(&frozen_list(process))?.unwrap_or_default();
    frozen.push(parent.id.clone());
    write(&node.path(&frozen_list(process)), &to_json(&frozen)?)?;
    let stopped = node.signal(Signal::Stop, vec![parent]);
    if stopped.changed { Ok(()) } else { Err(Error::Freeze { process, parent: name }) }
}

/// Thaws the processes that [`freeze_runtime`] has frozen for a pod.
pub fn thaw_runtime(node: &Node, process: Process) -> Result<ActionReport> {
    let frozen: Vec<ProcessId> = node.read_note(&frozen_list(process))?.unwrap_or_default();
    // Skip frozen processes that have exited, for example in a node restart. Their pods are gone too.
    let frozen = frozen.iter().filter_map(|id| node.find_process(id)).collect();
    let changed = node.signal(Signal::Cont, frozen).changed;
    remove_with_folder(&node.path(&frozen_list(process)))?;
    Ok(ActionReport { changed, ..ActionReport::default() })
}

/// Lets the kubelet restart a static pod after [`hold_manifest`] or [`freeze_runtime`].
pub fn restore(node: &Node, process: Process) -> Result<ActionReport> {
    let mut changed = thaw_runtime(node, process)?.changed;
    let manifest = node.path(&manifest(process));
    let held = node.path(&held_manifest(process));
    if held.exists() {
        // Do not overwrite a manifest that was created in the meantime. Ignore a failed rename if a deadline
        // restored the manifest concurrently.
        if !manifest.exists()
            && let Err(error) = fs::rename(&held, &manifest)
            && held.exists()
        {
            return Err(with_path(&held)(error));
        }
        remove_with_folder(&held)?;
        changed = true;
    } else if !manifest.exists() && node.path(&self::manifest(Process::KubeApiserver)).exists() {
        // A missing manifest is an error only on a control plane node.
        return Err(Error::ManifestLost { manifest, backup: held });
    }
    Ok(ActionReport { changed, ..ActionReport::default() })
}

#[cfg(test)]
mod tests {
    use std::{process::Command, thread};

    use super::*;
    use crate::{
        node::tests::{FakeNode, TestProcess, copy},
        process::is_stopped,
    };

    const SCHEDULER: Process = Process::KubeScheduler;

    #[test]
    fn a_manifest_is_moved_aside_once_and_restored_once() {
        let fake = FakeNode::new();
        let hold = || hold_manifest(&fake.node, SCHEDULER, true);
        assert!(hold().is_err(), "there is no such pod");
        fake.write(&manifest(Process::KubeApiserver), "");
        assert!(restore(&fake.node, SCHEDULER).unwrap_err().full_message().contains("is missing"));
        let manifest = fake.write(&manifest(SCHEDULER), "kind: Pod\n");
        let mut process = fake.start("kube-scheduler");
        let pid = process.0.id();
        // Reap the process, as the container runtime would.
        let reaper = thread::spawn(move || process.0.wait());
        let report = hold().unwrap();
        assert!(report.changed && report.processes[0].id.pid == pid && !manifest.exists(), "{report:?}");
        reaper.join().unwrap().unwrap();
        assert_eq!(hold().unwrap(), ActionReport::default(), "held already");
        assert!(restore(&fake.node, SCHEDULER).unwrap().changed);
        assert_eq!(fs::read_to_string(&manifest).unwrap(), "kind: Pod\n");
        assert!(!fake.node.path("/etc/kubernetes/recoup-held").exists(), "files were left behind");
        assert!(!restore(&fake.node, SCHEDULER).unwrap().changed);
        // Another manifest was created in the meantime.
        let held = fake.write(&held_manifest(SCHEDULER), "old");
        assert!(restore(&fake.node, SCHEDULER).unwrap().changed && !held.exists());
        assert_eq!(fs::read_to_string(manifest).unwrap(), "kind: Pod\n");
    }

    /// Starts a fake scheduler as the child of a process called `parent`.
    fn start_pod(fake: &FakeNode, parent: &str) -> TestProcess {
        let shell = fake.dir.path().join(parent);
        copy("/bin/sh".as_ref(), &shell);
        let script = format!("'{}' 60; exit", fake.sleeper("kube-scheduler").display());
        let parent = TestProcess(Command::new(shell).args(["-c", &script]).spawn().unwrap());
        fake.show(parent.0.id());
        let host = Node::this();
        let is_child = |pid: &u32| {
            host.stat(*pid).is_some_and(|stat| stat.parent == parent.0.id())
                && host.program_of(*pid).is_some_and(|name| name == "kube-scheduler")
        };
        let scheduler = loop {
            match host.pids().into_iter().find(is_child) {
                Some(pid) => break pid,
                None => thread::sleep(Duration::from_millis(10)),
            }
        };
        fake.show(scheduler);
        parent
    }

    #[test]
    fn the_runtimes_process_is_frozen_before_the_pod_ends_and_thawed_again() {
        let fake = FakeNode::new();
        let hold = || freeze_runtime(&fake.node, SCHEDULER, true);
        assert!(hold().unwrap_err().full_message().contains("kube-scheduler is not running"));
        let mut systemd = start_pod(&fake, "systemd");
        let error = hold().unwrap_err().full_message();
        assert!(error.contains("the parent of kube-scheduler is systemd"), "{error}");
        assert!(!fake.node.path("/etc/kubernetes/recoup-held").exists(), "files were left behind");
        let running = fake.node.find_component(SCHEDULER);
        assert_eq!(running.len(), 1);
        fake.node.signal(Signal::Kill, running);
        systemd.0.wait().unwrap();

        let mut shim = start_pod(&fake, "containerd-shim");
        let report = hold().unwrap();
        assert!(report.changed && report.processes.len() == 1, "{report:?}");
        // On a busy host, both signals take a moment to arrive.
        while !fake.node.stat(shim.0.id()).is_some_and(|stat| is_stopped(stat.state))
            || !fake.node.find_component(SCHEDULER).is_empty()
        {
            thread::sleep(Duration::from_millis(5));
        }
        assert!(shim.0.try_wait().unwrap().is_none(), "the frozen shim cannot notice the exit");
        assert_eq!(hold().unwrap(), ActionReport::default(), "held already");
        assert!(restore(&fake.node, SCHEDULER).unwrap().changed);
        shim.0.wait().unwrap();
        assert!(!restore(&fake.node, SCHEDULER).unwrap().changed);
        assert!(!fake.node.path("/etc/kubernetes/recoup-held").exists(), "files were left behind");
    }

    #[test]
    fn a_copy_that_the_kubelet_reads_is_named() {
        let fake = FakeNode::new();
        let pod = "kind: Pod\nmetadata:\n  name: kube-scheduler\nspec: {}\n";
        fake.write(&manifest(SCHEDULER), pod);
        fake.write(&format!("{MANIFESTS}/.hidden"), pod);
        fake.write(&format!("{MANIFESTS}/second.yaml"), &pod.replace("scheduler", "scheduler-2"));
        reject_duplicate_manifests(&fake.node, SCHEDULER).unwrap();
        fake.write(&format!("{MANIFESTS}/old.bak"), pod);
        assert!(
            reject_duplicate_manifests(&fake.node, SCHEDULER)
                .unwrap_err()
                .full_message()
                .contains("manifests/old.bak: move")
        );
    }
}
