//! Corrupts a dummy key in one etcd member's database file, which has no checksums for values.

use std::{fs, os::unix::fs::FileExt as _, time::Duration};

use recoup_action::action::ActionReport;
use serde_json::json;

use super::{
    layout::Layout,
    work::{changed, retry},
};
use crate::{
    error::{Error, Result, with_path},
    etcd::{LOCAL, call, encode},
    node::Node,
};

const KEY: &str = "/recoup-canary";
const WRITTEN: &str = "recoup's canary as written";
const ALTERED: &str = "recoup's canary as altered";

/// Replaces `old` with `new` in etcd's memory-mapped database file. Returns whether `old` was found.
fn overwrite(node: &Node, old: &str, new: &str) -> Result<bool> {
    let path = node.path(&format!("{}/snap/db", Layout::read(node)?.data));
    let content = fs::read(&path).map_err(with_path(&path))?;
    let file = fs::OpenOptions::new().write(true).open(&path).map_err(with_path(&path))?;
    let mut found = false;
    for (at, _) in (0..).zip(content.windows(old.len())).filter(|(_, bytes)| *bytes == old.as_bytes()) {
        file.write_all_at(new.as_bytes(), at).map_err(with_path(&path))?;
        found = true;
    }
    Ok(found)
}

/// Whether the local member returns `value` for the key in a serializable read.
fn has(node: &Node, value: &str) -> Result<bool> {
    let response =
        call(node, LOCAL, "kv/range", &json!({ "key": encode(node, KEY)?, "serializable": true }))?;
    Ok(response["kvs"][0]["value"] == encode(node, value)?)
}

/// Writes the key, and alters its value in the database file.
///
/// This needs retries, because etcd commits only every 100 ms and moves pages when it does. See
/// `defaultBatchInterval` in <https://github.com/etcd-io/etcd/blob/main/server/storage/backend/backend.go>.
pub fn corrupt(node: &Node) -> Result<ActionReport> {
    call(node, LOCAL, "kv/put", &json!({ "key": encode(node, KEY)?, "value": encode(node, WRITTEN)? }))?;
    retry(node, Duration::from_secs(10), || {
        overwrite(node, WRITTEN, ALTERED)?;
        has(node, ALTERED)?.then(changed).ok_or(Error::NotCorrupted)
    })
}

pub fn repair(node: &Node) -> Result<ActionReport> {
    let changed = overwrite(node, ALTERED, WRITTEN)?;
    retry(node, Duration::from_secs(10), || {
        node.pause(Duration::from_millis(200));
        if overwrite(node, ALTERED, WRITTEN)? { Err(Error::NotRepaired) } else { Ok(()) }
    })?;
    call(node, LOCAL, "kv/deleterange", &json!({ "key": encode(node, KEY)? }))?;
    Ok(ActionReport { changed, ..ActionReport::default() })
}
