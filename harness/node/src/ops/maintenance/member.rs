//! Reads the identity of the node's etcd member and the member list.

use std::fs;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::work::file;
use crate::{
    error::{Error, Result, with_path},
    etcd::{LOCAL, TIMEOUT, call_failed, parse_number, send},
    node::{Node, create_folder_of, to_json, write},
};

/// Renames a file or folder of the node.
pub fn rename(node: &Node, from: &str, to: &str) -> Result<()> {
    let from = node.path(from);
    let to = node.path(to);
    create_folder_of(&to)?;
    fs::rename(&from, to).map_err(with_path(&from))
}

/// An entry of the member list.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Member {
    pub id: u64,
    pub name: String,
    pub peer_url: String,
    pub client_url: String,
    pub is_learner: bool,
}

/// Calls a gateway method on a member, without retries.
pub fn call_once(node: &Node, member: &str, method: &str, body: &Value) -> Result<Value> {
    match send(node, &format!("{member}/v3/{method}"), Some(body), TIMEOUT)? {
        (200, response) => serde_json::from_str(&response).map_err(|source| Error::Json { source }),
        (status, body) => Err(call_failed(member, method, Error::EtcdStatus { status, body })),
    }
}

/// Returns the member list that `member` reports, sorted by name.
pub fn list(node: &Node, member: &str) -> Result<Vec<Member>> {
    let response = call_once(node, member, "cluster/member/list", &json!({}))?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let listed = response["members"].as_array().into_iter().flatten().map(|one| Member {
        id: parse_number(&one["ID"]).unwrap_or_default(),
        name: text(&one["name"]),
        peer_url: text(&one["peerURLs"][0]),
        client_url: text(&one["clientURLs"][0]),
        is_learner: one["isLearner"] == true,
    });
    let mut listed: Vec<Member> = listed.collect();
    listed.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(listed)
}

/// The node's member and its etcd cluster.
#[derive(Serialize, Deserialize)]
pub struct Identity {
    pub cluster: u64,
    pub revision: u64,
    /// The leader's id; 0 if there is none.
    pub leader: u64,
    pub own: Member,
    pub members: Vec<Member>,
}

impl Identity {
    pub fn read(node: &Node) -> Result<Identity> {
        let status = call_once(node, LOCAL, "maintenance/status", &json!({}))?;
        let number = |value: &Value| parse_number(value).unwrap_or_default();
        let header = &status["header"];
        let members = list(node, LOCAL)?;
        let own = members.iter().find(|one| one.id == number(&header["member_id"])).cloned();
        Ok(Identity {
            cluster: number(&header["cluster_id"]),
            revision: number(&header["revision"]),
            leader: number(&status["leader"]),
            own: own.ok_or(Error::MemberNotListed)?,
            members,
        })
    }

    /// Reads the current identity, and saves it for later tasks.
    pub fn note(node: &Node) -> Result<Identity> {
        let identity = Identity::read(node)?;
        write(&node.path(&file("identity")), &to_json(&identity)?)?;
        Ok(identity)
    }

    pub fn noted(node: &Node) -> Result<Identity> {
        node.read_note(&file("identity"))?.ok_or(Error::IdentityNotSaved)
    }

    /// The value of `--initial-cluster`.
    pub fn initial_cluster(&self) -> String {
        let each = self.members.iter().map(|one| format!("{}={}", one.name, one.peer_url));
        each.collect::<Vec<_>>().join(",")
    }

    /// Returns another voting member.
    pub fn other(&self) -> Result<&Member> {
        let mut others = self.members.iter().filter(|one| one.id != self.own.id && !one.is_learner);
        others.next().ok_or(Error::NoOtherMember)
    }
}
