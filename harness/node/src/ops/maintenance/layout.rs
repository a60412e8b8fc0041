//! Where the data of the node's etcd member is.

use recoup_action::action::Process;

use crate::{
    node::{Node, Result},
    ops::{
        static_pod::{held_manifest, manifest},
        static_pod_flags::flag_value,
    },
};

/// The member's folders. kubeadm mounts its data folder at the same path in its container.
pub struct Layout {
    /// Its data.
    pub data: String,
    /// A folder of recoup's beside that.
    pub scratch: String,
    /// The place of the data from before a procedure.
    pub former: String,
}

impl Layout {
    pub fn read(node: &Node) -> Result<Layout> {
        let text = node.text(&manifest(Process::Etcd)).or_else(|| node.text(&held_manifest(Process::Etcd)));
        let folder = text.as_deref().and_then(|text| flag_value(text, "data-dir"));
        let folder = folder.ok_or("this node has no manifest of etcd with --data-dir")?;
        let scratch = format!("{folder}/recoup");
        Ok(Layout { data: format!("{folder}/member"), former: format!("{scratch}/former"), scratch })
    }
}
