//! Upgrades a node with kubeadm, to the release that recoup has copied to the node. Skipping minor versions
//! is unsupported: <https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/>.

use std::{os::unix::process::CommandExt as _, process::Stdio};

use recoup_action::action::{ActionReport, Process, Signal, Unit};
use recoup_node::RELEASE;

use super::work::{changed, file, final_report, interim_report};
use crate::{
    error::{Error, Result, with_operation},
    node::{Node, remove_file},
    ops::{static_pod::manifest, unit},
};

/// The file in which kind stores the node's Kubernetes version.
const VERSION: &str = "/kind/version";
/// Ignores the preflight checks that fail in a container or without a registry.
const IGNORED: &str = "--ignore-preflight-errors=Swap,SystemVerification,CreateJob,ImagePull,\
                       FileContent--proc-sys-net-bridge-bridge-nf-call-iptables";

fn read_version(node: &Node, path: &str) -> Result<String> {
    node.read_text(path).map(|text| text.trim().to_owned())
}

fn target(node: &Node) -> Result<String> {
    read_version(node, &format!("{RELEASE}/version"))
}

/// Parses the minor and patch numbers of a version such as `v1.34.3`, ignoring any suffix.
fn parse(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.strip_prefix("v1.")?.split(['.', '-', '+']).map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

pub fn check_release(node: &Node) -> Result<String> {
    let from = read_version(node, VERSION)?;
    let to = target(node)?;
    match parse(&from).zip(parse(&to)) {
        Some((old, new)) if new <= old => Err(Error::VersionNotNewer { from, to }),
        Some(((old, _), (new, _))) if new > old + 1 => {
            Err(Error::MinorVersionSkipped { from, to, next_minor: old + 1 })
        }
        Some(_) => Ok(format!("from {from} to {to}")),
        None => Err(Error::InvalidVersion { from, to }),
    }
}

fn install(node: &Node, name: &str, to: &str) -> Result<()> {
    let [from, to] = [&format!("{RELEASE}/{name}"), to].map(|path| node.path(path).display().to_string());
    // `install` creates a new file, so it works while the old binary is running.
    node.run("install", &[&from, &to]).map(drop)
}

/// Starts `kubeadm upgrade` in the background, because it takes minutes. The exit status is written to a
/// file.
pub fn start(node: &Node, first: bool) -> Result<ActionReport> {
    install(node, "kubeadm", "/usr/bin/kubeadm")?;
    let version = target(node)?;
    let status = node.path(&file("kubeadm.status"));
    remove_file(&status)?;
    let mut shell = node.command("sh");
    shell.args([
        "-c",
        r#"status=$1 log=$2; shift 2; kubeadm upgrade "$@" >"$log" 2>&1; echo $? >"$status""#,
        "recoup",
    ]);
    shell.arg(status).arg(node.path(&file("kubeadm.log")));
    shell.args(if first { vec!["apply", &version, "--yes", IGNORED] } else { vec!["node", IGNORED] });
    shell.process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    shell.spawn().map(|_| changed()).map_err(with_operation("start kubeadm"))
}

pub fn check_kubeadm(node: &Node) -> ActionReport {
    let log = node.text(&file("kubeadm.log")).unwrap_or_default();
    let last = log.lines().rfind(|line| line.starts_with("error")).or(log.lines().last()).unwrap_or_default();
    match node.text(&file("kubeadm.status")).unwrap_or_default().trim() {
        "" => interim_report(Err(Error::KubeadmRunning { last_line: last.to_owned() })),
        "0" => final_report(Ok("exit status 0".to_owned())),
        status => final_report(Err(Error::KubeadmFailed {
            status: status.to_owned(),
            last_line: last.to_owned(),
            log: file("kubeadm.log"),
        })),
    }
}

pub fn stop(node: &Node) -> ActionReport {
    node.signal(Signal::Kill, node.find_program("kubeadm"))
}

pub fn install_kubelet(node: &Node) -> Result<ActionReport> {
    for (name, to) in [("kubelet", "/usr/bin/kubelet"), ("kubectl", "/usr/bin/kubectl"), ("version", VERSION)]
    {
        install(node, name, to)?;
    }
    unit::start(node, "restart", Unit::Kubelet)
}

/// Returns the `--version` of the binary that the component's process is running.
fn running_version(node: &Node, process: Process) -> Result<String> {
    let found = node.find_component(process);
    let pid = found.first().ok_or(Error::NotRunning { process })?.id.pid;
    let response = node.run(&format!("/proc/{pid}/exe"), &["--version"])?;
    Ok(response.split_whitespace().last().unwrap_or_default().to_owned())
}

pub fn check_versions(node: &Node, kubelet: bool) -> Result<String> {
    let pods = [Process::KubeApiserver, Process::KubeControllerManager, Process::KubeScheduler];
    let pods = pods.into_iter().filter(|pod| node.path(&manifest(*pod)).exists());
    let target = parse(&target(node)?);
    let mut seen = Vec::new();
    let mut holds = true;
    for (process, is_new) in pods.map(|pod| (pod, true)).chain([(Process::Kubelet, kubelet)]) {
        let version = running_version(node, process)?;
        holds &= (parse(&version) == target) == is_new;
        seen.push(format!("{process} {version}"));
    }
    if holds { Ok(seen.join(", ")) } else { Err(Error::ConditionNotMet { observed: seen.join(", ") }) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    #[test]
    fn only_a_later_patch_or_the_next_minor_version_is_a_target() {
        let fake = FakeNode::new();
        fake.write(VERSION, "v1.33.4\n");
        let check = |to: &str| {
            fake.write(&format!("{RELEASE}/version"), to);
            check_release(&fake.node)
        };
        assert_eq!(check("v1.34.0-rc.1").unwrap(), "from v1.33.4 to v1.34.0-rc.1");
        assert!(check("v1.33.10").is_ok());
        assert!(check("v1.33.4").unwrap_err().full_message().contains("is not newer"));
        assert!(check("v1.32.9").unwrap_err().full_message().contains("is not newer"));
        assert!(check("v1.35.0").unwrap_err().full_message().contains("to 1.34, not to v1.35.0"));
    }

    #[test]
    fn the_wait_for_kubeadm_ends_with_its_error() {
        let fake = FakeNode::new();
        fake.write(&file("kubeadm.log"), "[upgrade] checks\nerror: no etcd\nTo see the stack trace\n");
        assert!(!check_kubeadm(&fake.node).condition.unwrap().is_final);
        fake.write(&file("kubeadm.status"), "1\n");
        let found = check_kubeadm(&fake.node).condition.unwrap();
        assert!(found.is_final && !found.holds && found.seen.starts_with("exit status 1: error: no etcd"));
    }
}
