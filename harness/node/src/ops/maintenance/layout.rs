//! Locates the data of the node's etcd member.

use recoup_action::action::Process;

use crate::{
    error::{Error, Result},
    node::Node,
    ops::{
        static_pod::{held_manifest, manifest},
        static_pod_flags::flag_value,
    },
};

/// The member's directories. kubeadm mounts the data directory at the same path in the etcd container.
pub struct Layout {
    /// The `member` directory, which contains the database and the WAL.
    pub data: String,
    /// recoup's scratch directory, next to `data`.
    pub scratch: String,
    /// The directory to which a procedure moves the original data.
    pub former: String,
}

impl Layout {
    pub fn read(node: &Node) -> Result<Layout> {
        let text = node.text(&manifest(Process::Etcd)).or_else(|| node.text(&held_manifest(Process::Etcd)));
        let folder = text.as_deref().and_then(|text| flag_value(text, "data-dir"));
        let folder = folder.ok_or(Error::NoDataDir)?;
        let scratch = format!("{folder}/recoup");
        Ok(Layout { data: format!("{folder}/member"), former: format!("{scratch}/former"), scratch })
    }
}
