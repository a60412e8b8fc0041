//! Saves and restores etcd snapshots with the tools in the etcd container. See
//! <https://etcd.io/docs/v3.6/op-guide/recovery/>.

use std::fs;

use recoup_action::action::{ActionReport, Process};
use recoup_node::SHARED;
use serde_json::json;

use super::{
    layout::Layout,
    member::{Identity, rename},
    work::{changed, remove_tree},
};
use crate::{
    error::{Error, Result, with_path},
    etcd::{AUTHORITY, CERTIFICATE, KEY, LOCAL, encode, send_with},
    node::{Node, create_folder_of},
    ops::static_pod,
};

/// The restore tools, in order of preference. etcd 3.6 needs `etcdutl`, but Kubernetes' images of etcd 3.5
/// contain only `etcdctl`.
const RESTORERS: [&str; 2] = ["etcdutl", "etcdctl"];

/// Returns the path of the first of `programs` that exists in the container file system at `root`.
fn find_program(node: &Node, root: &str, programs: &[&str]) -> Result<String> {
    let mut paths = programs.iter().map(|program| format!("/usr/local/bin/{program}"));
    let found = paths.find(|path| node.path(&format!("{root}{path}")).symlink_metadata().is_ok());
    found.ok_or_else(|| Error::MissingEtcdTool { names: programs.iter().map(ToString::to_string).collect() })
}

/// Runs the first available of `programs` in a chroot of the running etcd container. The image has no shell.
fn run_in_container(node: &Node, programs: &[&str], arguments: &[&str]) -> Result<()> {
    let found = node.find_component(Process::Etcd);
    let pid = found.first().ok_or(Error::NotRunning { process: Process::Etcd })?.id.pid;
    let root = format!("/proc/{pid}/root");
    let program = find_program(node, &root, programs)?;
    node.run("chroot", &[&[root.as_str(), &program], arguments].concat()).map(drop)
}

fn snapshot_file(node: &Node, layout: &Layout) -> Result<String> {
    let file = format!("{}/snapshot", layout.scratch);
    create_folder_of(&node.path(&file)).map(|()| file)
}

fn copy(node: &Node, from: &str, to: &str) -> Result<()> {
    fs::copy(node.path(from), node.path(to)).map(drop).map_err(with_path(&node.path(from)))
}

pub fn save(node: &Node) -> Result<ActionReport> {
    let file = snapshot_file(node, &Layout::read(node)?)?;
    let client = ["--endpoints", LOCAL, "--cacert", AUTHORITY, "--cert", CERTIFICATE, "--key", KEY];
    run_in_container(node, &["etcdctl"], &[client.as_slice(), &["snapshot", "save", &file]].concat())?;
    copy(node, &file, SHARED).map(|()| changed())
}

/// Advances etcd's revision by writing one key `count` times. curl sends one request per number in the URL's
/// range.
pub fn write_revisions(node: &Node, count: u32) -> Result<ActionReport> {
    let before = Identity::read(node)?.revision;
    let put = json!({ "key": encode(node, "/recoup/revisions")?, "value": "" });
    let options = ["--http1.1", "--parallel", "--parallel-immediate", "--parallel-max", "16"];
    send_with(node, &options, &format!("{LOCAL}/v3/kv/put?n=[1-{count}]"), Some(&put), 60)?;
    let grown = Identity::read(node)?.revision.saturating_sub(before);
    if grown < u64::from(count) {
        return Err(Error::TooFewRevisions { increase: grown, writes: count });
    }
    Ok(changed())
}

/// Restores the shared snapshot into a scratch directory. Names and addresses come from the member list,
/// because a member's manifest omits the members that joined later.
pub fn build(node: &Node, token: &str, bump: Option<u64>) -> Result<ActionReport> {
    let layout = Layout::read(node)?;
    let identity = Identity::note(node)?;
    let file = snapshot_file(node, &layout)?;
    copy(node, SHARED, &file)?;
    let flags = [
        format!("--name={}", identity.own.name),
        format!("--data-dir={}/restored", layout.scratch),
        format!("--initial-cluster={}", identity.initial_cluster()),
        format!("--initial-advertise-peer-urls={}", identity.own.peer_url),
        format!("--initial-cluster-token={token}"),
    ];
    let bump = bump.map(|by| format!("--bump-revision={by}"));
    let mut arguments = vec!["snapshot", "restore", &file];
    arguments.extend(flags.iter().map(String::as_str));
    arguments.extend(bump.iter().flat_map(|bump| [bump.as_str(), "--mark-compacted"]));
    run_in_container(node, &RESTORERS, &arguments).map(|()| changed())
}

pub fn swap(node: &Node) -> Result<ActionReport> {
    if !node.find_component(Process::Etcd).is_empty() {
        return Err(Error::StillRunning { process: Process::Etcd });
    }
    let layout = Layout::read(node)?;
    rename(node, &layout.data, &layout.former)?;
    rename(node, &format!("{}/restored/member", layout.scratch), &layout.data).map(|()| changed())
}

pub fn roll_back(node: &Node) -> Result<ActionReport> {
    let layout = Layout::read(node)?;
    let pods = [Process::KubeApiserver, Process::Etcd];
    let mut changed = node.path(&layout.former).exists();
    if changed {
        pods.iter().try_for_each(|pod| static_pod::hold_manifest(node, *pod, true).map(drop))?;
        remove_tree(&node.path(&layout.data))?;
        rename(node, &layout.former, &layout.data)?;
    }
    for pod in pods {
        changed |= static_pod::restore(node, pod)?.changed;
    }
    Ok(ActionReport { changed, ..ActionReport::default() })
}

pub fn check(node: &Node) -> Result<String> {
    let before = Identity::noted(node)?;
    let now = Identity::read(node)?;
    let seen = format!(
        "etcd cluster {:x} at revision {} (previously {:x} at revision {})",
        now.cluster, now.revision, before.cluster, before.revision
    );
    match now.leader {
        0 => Err(Error::ConditionNotMet { observed: format!("no leader in {seen}") }),
        _ if now.cluster == before.cluster => Err(Error::ConditionNotMet { observed: seen }),
        _ => Ok(seen),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    const ETCD: &str = "/etc/kubernetes/manifests/etcd.yaml";
    const DATA: &str = "/data/member/db";

    fn stopped_with_restored_data() -> FakeNode {
        let fake = FakeNode::new();
        fake.write(ETCD, "  - command:\n    - etcd\n    - --data-dir=/data\n");
        fake.write("/etc/kubernetes/manifests/kube-apiserver.yaml", "api");
        fake.write(DATA, "present");
        super::super::work::mark_dirty(&fake.node, "a restore").unwrap();
        fake.write("/data/recoup/restored/member/db", "restored");
        static_pod::hold_manifest(&fake.node, Process::Etcd, true).unwrap();
        fake
    }

    #[test]
    fn a_restore_is_rolled_back_before_and_after_the_swap() {
        for swapped in [false, true] {
            let fake = stopped_with_restored_data();
            if swapped {
                swap(&fake.node).unwrap();
                assert_eq!(fake.node.text(DATA).unwrap(), "restored");
            }
            assert!(roll_back(&fake.node).unwrap().changed);
            assert_eq!(fake.node.text(DATA).unwrap(), "present");
            assert!(fake.node.path(ETCD).exists());
            assert!(!roll_back(&fake.node).unwrap().changed);
        }
    }

    #[test]
    fn a_trusted_cluster_has_nothing_that_a_later_undo_could_put_back() {
        let fake = stopped_with_restored_data();
        swap(&fake.node).unwrap();
        assert!(super::super::work::mark_clean(&fake.node).unwrap().changed);
        roll_back(&fake.node).unwrap();
        assert_eq!(fake.node.text(DATA).unwrap(), "restored");
        assert!(!fake.node.path(recoup_node::DIRTY_MARKER).exists());
    }

    #[test]
    fn a_second_restore_neither_meets_nor_brings_back_the_data_from_before_the_first() {
        let fake = stopped_with_restored_data();
        swap(&fake.node).unwrap();
        super::super::work::mark_dirty(&fake.node, "a second restore").unwrap();
        fake.write("/data/recoup/restored/member/db", "restored again");
        swap(&fake.node).unwrap();
        roll_back(&fake.node).unwrap();
        assert_eq!(fake.node.text(DATA).unwrap(), "restored");
    }

    #[test]
    fn etcdctl_restores_only_where_there_is_no_etcdutl() {
        let fake = FakeNode::new();
        for program in ["/usr/local/bin/etcdctl", "/usr/local/bin/etcdutl"] {
            fake.write(&format!("/image{program}"), "");
            assert_eq!(find_program(&fake.node, "/image", &RESTORERS).unwrap(), program);
        }
    }
}
