//! Removes an etcd member's data, and replaces the member at the same address. See
//! <https://etcd.io/docs/v3.6/op-guide/runtime-configuration/>.

use std::{fs, time::Duration};

use recoup_action::action::{ActionReport, Process};
use serde_json::{Value, json};

use super::{
    layout::Layout,
    member::{Identity, Member, call_once, list, rename},
    work::{changed, final_report, remove_tree, retry},
};
use crate::{
    error::{Error, Result, with_path},
    node::Node,
    ops::{
        static_pod::{self, held_manifest},
        static_pod_flags::with_flag,
    },
};

/// The timeout for a membership change. etcd rejects changes until the cluster has been healthy for 5 s. See
/// `HealthInterval` in <https://github.com/etcd-io/etcd/blob/main/server/etcdserver/server.go>.
const CHANGE_LIMIT: Duration = Duration::from_secs(15);
/// The timeout for a promotion. The kubelet may take 20 s to read the manifest, and the learner must then
/// catch up.
const PROMOTE_LIMIT: Duration = Duration::from_secs(80);

pub fn lose_data(node: &Node) -> Result<ActionReport> {
    let layout = Layout::read(node)?;
    let identity = Identity::note(node)?;
    static_pod::reject_duplicate_manifests(node, Process::Etcd)?;
    let stopped = static_pod::hold_manifest(node, Process::Etcd, true)?;
    rename(node, &layout.data, &layout.former)?;
    let seen = final_report(Ok(format!(
        "member {:x} was stopped, and {} was removed",
        identity.own.id, layout.data
    )));
    Ok(ActionReport { condition: seen.condition, ..stopped })
}

/// Sends a membership change through another member, and retries it for up to `limit`.
///
/// `request` receives the current member at this node's address, and returns `None` if no change is needed.
/// This avoids repeating a change whose response was lost.
fn change(
    node: &Node,
    limit: Duration,
    request: impl Fn(&Identity, Option<&Member>) -> Option<(&'static str, Value)>,
) -> Result<()> {
    let before = Identity::noted(node)?;
    let other = &before.other()?.client_url;
    retry(node, limit, || {
        let members = list(node, other)?;
        let here = members.iter().find(|one| one.peer_url == before.own.peer_url);
        let Some((method, body)) = request(&before, here) else { return Ok(()) };
        call_once(node, other, &format!("cluster/member/{method}"), &body).map(drop)
    })
}

pub fn remove(node: &Node) -> Result<ActionReport> {
    change(node, CHANGE_LIMIT, |_, here| Some(("remove", json!({ "ID": here?.id.to_string() }))))?;
    Ok(changed())
}

/// Adds the node's member as a learner, and starts it. The `--initial-cluster` flags stay in the manifest,
/// because etcd ignores them on later starts: <https://etcd.io/docs/v3.6/op-guide/clustering/>.
///
/// The node's API server is stopped until the promotion, because its requests would hang without etcd. A
/// kubelet that uses it would spend minutes trying to replace the mirror pod before starting the changed etcd
/// pod.
pub fn add_learner(node: &Node) -> Result<ActionReport> {
    change(node, CHANGE_LIMIT, |before, here| {
        here.is_none().then(|| ("add", json!({ "peerURLs": [before.own.peer_url], "isLearner": true })))
    })?;
    let path = node.path(&held_manifest(Process::Etcd));
    let text = fs::read_to_string(&path).map_err(with_path(&path))?;
    let text = with_flag(&text, "initial-cluster", &Identity::noted(node)?.initial_cluster());
    let text = text.and_then(|text| with_flag(&text, "initial-cluster-state", "existing"));
    fs::write(&path, text.ok_or(Error::NoCommandList { process: Process::Etcd })?)
        .map_err(with_path(&path))?;
    static_pod::hold_manifest(node, Process::KubeApiserver, true)?;
    static_pod::restore(node, Process::Etcd)
}

pub fn promote(node: &Node) -> Result<ActionReport> {
    change(node, PROMOTE_LIMIT, |_, here| {
        Some(("promote", json!({ "ID": here.filter(|one| one.is_learner)?.id.to_string() })))
    })?;
    static_pod::restore(node, Process::KubeApiserver).map(|_| changed())
}

/// Undoes the data loss by completing the replacement, because a removed member cannot reuse its old data.
pub fn rejoin(node: &Node) -> Result<ActionReport> {
    let layout = Layout::read(node)?;
    if !node.path(&layout.former).exists() {
        return static_pod::restore(node, Process::Etcd);
    }
    let before = Identity::noted(node)?;
    let members = list(node, &before.other()?.client_url)?;
    let new = members.iter().find(|one| one.peer_url == before.own.peer_url && one.id != before.own.id);
    if new.is_some_and(|new| !new.is_learner) {
        return static_pod::restore(node, Process::KubeApiserver);
    }
    if new.is_none() || node.path(&held_manifest(Process::Etcd)).exists() {
        static_pod::hold_manifest(node, Process::Etcd, true)?;
        remove_tree(&node.path(&layout.data))?;
        remove(node)?;
        add_learner(node)?;
    }
    promote(node)
}

pub fn check(node: &Node) -> Result<String> {
    let before = Identity::noted(node)?;
    let now = Identity::read(node)?;
    let voters = now.members.iter().filter(|one| !one.is_learner).count();
    let seen =
        format!("member ID {:x} (previously {:x}), {voters} voting members", now.own.id, before.own.id);
    let is_replaced = now.own.id != before.own.id && now.cluster == before.cluster;
    if is_replaced && voters == before.members.len() {
        Ok(seen)
    } else {
        Err(Error::ConditionNotMet { observed: seen })
    }
}
