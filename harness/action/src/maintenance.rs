//! The tasks that maintenance procedures consist of: a restore, the replacement of a member, an upgrade.

use serde::{Deserialize, Serialize};

use crate::time::Span;

/// A task on one node. Those whose names begin with `Check` only read, and report a [`Condition`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Task {
    /// Marks the cluster as one that must not be used again, and says why.
    Doubt { why: String },
    /// Removes that mark, and the files of the procedure.
    Trust,
    /// Copies the file that another node shares: a snapshot or a key. The harness does this.
    Receive { from: String },

    /// Saves a snapshot of the node's etcd member, and shares it.
    SaveSnapshot,
    /// Raises etcd's revision by so many writes.
    WriteRevisions { count: u32 },
    /// Builds a member's data from the shared snapshot, beside the present data. `bump` raises its revision, and marks
    /// all earlier ones as compacted.
    RestoreSnapshot { token: String, bump: Option<u64> },
    /// Exchanges the data of the stopped member for the restored data, and keeps the former.
    SwapData,
    /// Undoes a restore: puts the former data back, and lets etcd and the API server start.
    RollBack,
    /// The member has a leader, and belongs to another etcd cluster than before the restore.
    CheckRestored,

    /// Stops the node's member, and takes its data away.
    LoseData,
    /// Removes that member from the member list.
    RemoveMember,
    /// Adds a learner at the same address, stops the node's API server, and starts the learner.
    AddLearner,
    /// Promotes the learner as soon as it has caught up, and starts the API server.
    Promote,
    /// Undoes the loss of a member's data, by replacing the member unless that is complete.
    Rejoin,
    /// The node has a voting member with another id than before.
    CheckReplaced,

    /// Writes values of 1 MiB, which `EtcdFree` removes.
    WriteBallast { values: u64 },
    /// Makes another member the leader if the node's own one leads.
    HandOverLeadership,
    /// Defragments the node's member.
    Defragment,

    /// Alters a value in the database file of the node's member, as a faulty disk would.
    Corrupt,
    /// Undoes `Corrupt`.
    Mend,

    /// Refuses new connections from other machines to the API server, so that a load balancer leaves it out.
    CloseApi,
    /// Undoes `CloseApi`.
    OpenApi,
    /// Ends the API server by SIGTERM, and by SIGKILL after the grace period. Its kubelet starts it again.
    RestartApi { grace: Span },
    /// The API server is ready.
    CheckApi,

    /// Generates a key for the tokens of service accounts, and shares it.
    GenerateKey,
    /// Lets the API server, from its next start on, verify tokens with the new key and, with `keep_old`, the old ones.
    VerifyWithKey { keep_old: bool },
    /// Lets it sign with the new key from its next start on.
    SignWithKey,
    /// Undoes the harm of a rotation: lets the API server verify with the old keys and the new one.
    VerifyWithAllKeys,
    /// The API server signs with another key than before.
    CheckSigning,

    /// Copies the programs and images of Kubernetes from a node image into all nodes. The harness does this.
    FetchRelease { image: String },
    /// kubeadm can upgrade this node to the fetched release.
    CheckRelease,
    /// Starts `kubeadm upgrade` in the background: `apply` on the first control plane, otherwise `node`.
    StartKubeadm { first: bool },
    /// kubeadm has ended without an error.
    CheckKubeadm,
    /// Undoes `StartKubeadm` as far as that is possible: ends kubeadm.
    StopKubeadm,
    /// Installs the fetched kubelet, and restarts it.
    InstallKubelet,
    /// The node's static pods run the fetched release, and its kubelet does exactly if `kubelet` is set.
    CheckVersions { kubelet: bool },
}

impl Task {
    /// A description for people.
    pub fn name(&self) -> &'static str {
        match self {
            Task::Doubt { .. } => "marking the cluster as in doubt",
            Task::Trust => "marking the cluster as usable",
            Task::Receive { .. } => "copying the shared file",
            Task::SaveSnapshot => "saving a snapshot of etcd",
            Task::WriteRevisions { .. } => "raising etcd's revision",
            Task::RestoreSnapshot { .. } => "restoring the snapshot",
            Task::SwapData => "putting the restored data in place",
            Task::RollBack => "putting etcd's former data back",
            Task::LoseData => "taking the etcd member's data away",
            Task::RemoveMember => "removing the etcd member",
            Task::AddLearner => "adding a learner",
            Task::Promote => "promoting the learner",
            Task::Rejoin => "completing the replacement of the etcd member",
            Task::CheckRestored | Task::CheckReplaced => "reading the etcd member's identity",
            Task::WriteBallast { .. } => "writing ballast into etcd",
            Task::HandOverLeadership => "handing over etcd's leadership",
            Task::Defragment => "defragmenting the etcd member",
            Task::Corrupt => "altering etcd's database file",
            Task::Mend => "mending etcd's database file",
            Task::CloseApi => "taking the API server out of the load balancer",
            Task::OpenApi => "giving the API server back to the load balancer",
            Task::RestartApi { .. } => "restarting the API server",
            Task::CheckApi => "asking whether the API server is ready",
            Task::GenerateKey => "generating a signing key",
            Task::VerifyWithKey { .. } => "installing the new public key",
            Task::SignWithKey => "installing the new signing key",
            Task::VerifyWithAllKeys => "installing all public keys",
            Task::CheckSigning => "requesting a token",
            Task::FetchRelease { .. } => "copying the new release into the nodes",
            Task::CheckRelease | Task::CheckVersions { .. } => "reading versions",
            Task::StartKubeadm { .. } => "starting kubeadm upgrade",
            Task::CheckKubeadm => "reading kubeadm's result",
            Task::StopKubeadm => "ending kubeadm upgrade",
            Task::InstallKubelet => "installing the new kubelet",
        }
    }

    /// True if it disturbs nothing, so that no time is counted from it.
    pub fn is_preparation(&self) -> bool {
        matches!(
            self,
            Task::Doubt { .. }
                | Task::Receive { .. }
                | Task::SaveSnapshot
                | Task::WriteRevisions { .. }
                | Task::WriteBallast { .. }
                | Task::GenerateKey
                | Task::FetchRelease { .. }
        )
    }
}

/// What a task has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Condition {
    /// It is as it should be.
    pub holds: bool,
    /// Waiting will not change that.
    pub is_final: bool,
    /// What was seen.
    pub seen: String,
}
