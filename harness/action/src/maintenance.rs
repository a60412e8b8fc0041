//! The tasks of maintenance procedures, such as an etcd restore, a member replacement or an upgrade.

use serde::{Deserialize, Serialize};

use crate::time::Span;

/// A task on one node. The `Check*` tasks are read-only and report a [`Condition`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Task {
    /// Marks the cluster as dirty, so that recoup does not reuse it. `why` is the reason.
    #[serde(rename = "doubt")]
    MarkDirty { why: String },
    /// Removes the dirty mark and the procedure's files.
    #[serde(rename = "trust")]
    MarkClean,
    /// Copies the file that another node shares: a snapshot or a key. The harness does this.
    Receive { from: String },

    /// Saves a snapshot of the node's etcd member, and shares it.
    SaveSnapshot,
    /// Advances etcd's revision by making `count` writes.
    WriteRevisions { count: u32 },
    /// Restores the shared snapshot into a second data directory. `bump` increases the revision and marks all
    /// earlier revisions as compacted. See <https://etcd.io/docs/v3.6/op-guide/recovery/>.
    RestoreSnapshot { token: String, bump: Option<u64> },
    /// Replaces the stopped member's data directory with the restored one, and keeps the old one as a backup.
    SwapData,
    /// Undoes a restore: moves the old data directory back, and lets etcd and the API server start.
    RollBack,
    /// Checks that the member has a leader, and that the restore changed its cluster ID.
    CheckRestored,

    /// Stops the node's etcd member and removes its data.
    LoseData,
    /// Removes the node's etcd member from the member list.
    RemoveMember,
    /// Adds a learner at the same address, stops the node's API server, and starts the learner.
    AddLearner,
    /// Promotes the learner and starts the API server. etcd rejects the promotion until the learner has
    /// caught up. See <https://etcd.io/docs/v3.6/op-guide/runtime-configuration/>.
    Promote,
    /// Undoes `LoseData` by completing the replacement of the member.
    Rejoin,
    /// Checks that the node has a voting member with a new ID.
    CheckReplaced,

    /// Writes values of 1 MiB, which `EtcdFree` removes.
    WriteBallast { values: u64 },
    /// Transfers leadership to another member if the node's member is the leader.
    HandOverLeadership,
    /// Defragments the node's member, which blocks its reads and writes. See
    /// <https://etcd.io/docs/v3.6/op-guide/maintenance/>.
    Defragment,

    /// Alters a value in the database file of the node's member, as a faulty disk would.
    Corrupt,
    /// Undoes `Corrupt`.
    #[serde(rename = "mend")]
    Repair,

    /// Rejects new connections from other hosts to the API server, so that the load balancer stops routing to
    /// it.
    CloseApi,
    /// Undoes `CloseApi`.
    OpenApi,
    /// Sends SIGTERM to the API server, and SIGKILL after the grace period. The kubelet then restarts it.
    RestartApi { grace: Span },
    /// Checks that the API server is ready.
    CheckApi,

    /// Generates a signing key for service account tokens, and shares it.
    GenerateKey,
    /// Configures the API server to verify tokens with the new key after its next restart. With `keep_old`,
    /// the old keys stay valid too.
    VerifyWithKey { keep_old: bool },
    /// Configures the API server to sign tokens with the new key after its next restart.
    SignWithKey,
    /// Recovers from an incomplete rotation by letting the API server verify with both the old and new keys.
    VerifyWithAllKeys,
    /// Checks that the API server signs tokens with a new key.
    CheckSigning,

    /// Copies the Kubernetes binaries and images from a node image to all nodes. The harness does this.
    FetchRelease { image: String },
    /// Checks that kubeadm can upgrade this node to the fetched release.
    CheckRelease,
    /// Starts `kubeadm upgrade apply` (if `first`) or `kubeadm upgrade node` in the background.
    StartKubeadm { first: bool },
    /// Checks that kubeadm exited successfully.
    CheckKubeadm,
    /// Terminates kubeadm. This is the only part of `StartKubeadm` that can be undone.
    StopKubeadm,
    /// Installs the fetched kubelet, and restarts it.
    InstallKubelet,
    /// Checks that the node's static pods run the fetched release. The kubelet must run that release if
    /// `kubelet` is true, and must not otherwise.
    CheckVersions { kubelet: bool },
}

impl Task {
    /// A human-readable description.
    pub fn name(&self) -> &'static str {
        match self {
            Task::MarkDirty { .. } => "marking the cluster as dirty",
            Task::MarkClean => "marking the cluster as usable",
            Task::Receive { .. } => "copying the shared file",
            Task::SaveSnapshot => "saving a snapshot of etcd",
            Task::WriteRevisions { .. } => "advancing etcd's revision",
            Task::RestoreSnapshot { .. } => "restoring the snapshot",
            Task::SwapData => "switching etcd to the restored data",
            Task::RollBack => "rolling back to etcd's previous data",
            Task::LoseData => "removing the etcd member's data",
            Task::RemoveMember => "removing the etcd member",
            Task::AddLearner => "adding a learner",
            Task::Promote => "promoting the learner",
            Task::Rejoin => "completing the replacement of the etcd member",
            Task::CheckRestored | Task::CheckReplaced => "reading the etcd member's identity",
            Task::WriteBallast { .. } => "writing filler data to etcd",
            Task::HandOverLeadership => "transferring etcd leadership",
            Task::Defragment => "defragmenting the etcd member",
            Task::Corrupt => "corrupting etcd's database file",
            Task::Repair => "repairing etcd's database file",
            Task::CloseApi => "taking the API server out of the load balancer",
            Task::OpenApi => "adding the API server back to the load balancer",
            Task::RestartApi { .. } => "restarting the API server",
            Task::CheckApi => "checking whether the API server is ready",
            Task::GenerateKey => "generating a signing key",
            Task::VerifyWithKey { .. } => "installing the new public key",
            Task::SignWithKey => "installing the new signing key",
            Task::VerifyWithAllKeys => "installing all public keys",
            Task::CheckSigning => "requesting a token",
            Task::FetchRelease { .. } => "copying the new release into the nodes",
            Task::CheckRelease | Task::CheckVersions { .. } => "reading versions",
            Task::StartKubeadm { .. } => "starting kubeadm upgrade",
            Task::CheckKubeadm => "reading kubeadm's result",
            Task::StopKubeadm => "stopping kubeadm upgrade",
            Task::InstallKubelet => "installing the new kubelet",
        }
    }

    /// Whether the task only prepares a disruption. Recovery times are not measured from such a task.
    pub fn is_preparation(&self) -> bool {
        matches!(
            self,
            Task::MarkDirty { .. }
                | Task::Receive { .. }
                | Task::SaveSnapshot
                | Task::WriteRevisions { .. }
                | Task::WriteBallast { .. }
                | Task::GenerateKey
                | Task::FetchRelease { .. }
        )
    }
}

/// The result of a `Check*` task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Condition {
    /// Whether the check passed.
    pub holds: bool,
    /// Whether the result is final, so that retrying is pointless.
    pub is_final: bool,
    /// A description of the observed state.
    pub seen: String,
}
