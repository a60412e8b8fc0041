//! Defragments the node's etcd member.

use std::{fs, os::unix::fs::MetadataExt as _, time::Instant};

use recoup_action::{action::ActionReport, humanize};
use serde_json::json;

use super::{
    layout::Layout,
    member::{Identity, call_once},
    work::{changed, final_report},
};
use crate::{
    error::{Error, Result, with_path},
    etcd::{LOCAL, send},
    node::Node,
};

/// The request timeout in seconds, which is shorter than the action's timeout.
const LIMIT: u32 = 110;

pub fn hand_over(node: &Node) -> Result<ActionReport> {
    let identity = Identity::read(node)?;
    if identity.leader != identity.own.id {
        return Ok(ActionReport::default());
    }
    let target = json!({ "targetID": identity.other()?.id.to_string() });
    call_once(node, LOCAL, "maintenance/transfer-leadership", &target).map(|_| changed())
}

/// Defragments the member, and verifies that the database has a new inode.
///
/// etcd writes a new file and renames it. See `defrag` in
/// <https://github.com/etcd-io/etcd/blob/main/server/storage/backend/backend.go>.
pub fn defragment(node: &Node) -> Result<ActionReport> {
    let path = node.path(&format!("{}/snap/db", Layout::read(node)?.data));
    let before = fs::metadata(&path).map_err(with_path(&path))?;
    let began = Instant::now();
    let (status, body) = send(node, &format!("{LOCAL}/v3/maintenance/defragment"), Some(&json!({})), LIMIT)?;
    let after = fs::metadata(&path).map_err(with_path(&path))?;
    let took = humanize::duration(began.elapsed());
    let seen = match status {
        200 if after.ino() != before.ino() => {
            Ok(format!("etcd wrote a new database file of {} in {took}", humanize::bytes(after.len())))
        }
        200 => Err(Error::NotDefragmented),
        _ => Err(Error::EtcdStatus { status, body }),
    };
    Ok(ActionReport { changed: true, ..final_report(seen) })
}
