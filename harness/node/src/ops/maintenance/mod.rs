//! The tasks of maintenance procedures, with one module per procedure.

mod api_server;
mod corruption;
mod defragmentation;
mod keys;
mod layout;
mod member;
mod replacement;
mod restore;
mod upgrade;
mod work;

use recoup_action::{action::ActionReport, maintenance::Task};

use super::etcd_quota;
use crate::{
    error::{Error, Result},
    node::Node,
};

/// Performs a maintenance task.
///
/// # Errors
/// If the node is not in the state that the task needs.
pub fn execute(node: &Node, task: &Task) -> Result<ActionReport> {
    match task {
        Task::MarkDirty { why } => work::mark_dirty(node, why),
        Task::MarkClean => work::mark_clean(node),
        Task::SaveSnapshot => restore::save(node),
        Task::WriteRevisions { count } => restore::write_revisions(node, *count),
        Task::RestoreSnapshot { token, bump } => restore::build(node, token, *bump),
        Task::SwapData => restore::swap(node),
        Task::RollBack => restore::roll_back(node),
        Task::CheckRestored => Ok(work::interim_report(restore::check(node))),
        Task::LoseData => replacement::lose_data(node),
        Task::RemoveMember => replacement::remove(node),
        Task::AddLearner => replacement::add_learner(node),
        Task::Promote => replacement::promote(node),
        Task::Rejoin => replacement::rejoin(node),
        Task::CheckReplaced => Ok(work::interim_report(replacement::check(node))),
        Task::WriteBallast { values } => etcd_quota::write_ballast(node, *values),
        Task::HandOverLeadership => defragmentation::hand_over(node),
        Task::Defragment => defragmentation::defragment(node),
        Task::Corrupt => corruption::corrupt(node),
        Task::Repair => corruption::repair(node),
        Task::CloseApi => api_server::close(node),
        Task::OpenApi => api_server::open(node),
        Task::RestartApi { grace } => api_server::restart(node, grace.0),
        Task::CheckApi => Ok(work::interim_report(api_server::check(node))),
        Task::GenerateKey => keys::generate(node),
        Task::VerifyWithKey { keep_old } => keys::verify(node, *keep_old),
        Task::SignWithKey => keys::sign(node),
        Task::VerifyWithAllKeys => keys::verify_with_all(node),
        Task::CheckSigning => Ok(work::interim_report(keys::check(node))),
        Task::CheckRelease => Ok(work::final_report(upgrade::check_release(node))),
        Task::StartKubeadm { first } => upgrade::start(node, *first),
        Task::CheckKubeadm => Ok(upgrade::check_kubeadm(node)),
        Task::StopKubeadm => Ok(upgrade::stop(node)),
        Task::InstallKubelet => upgrade::install_kubelet(node),
        Task::CheckVersions { kubelet } => Ok(work::interim_report(upgrade::check_versions(node, *kubelet))),
        Task::Receive { .. } | Task::FetchRelease { .. } => {
            Err(Error::UnsupportedAction { action: task.name().to_owned() })
        }
    }
}
