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
pub fn carry_out(node: &Node, task: &Task) -> Result<ActionReport> {
    match task {
        Task::Doubt { why } => work::doubt(node, why),
        Task::Trust => work::trust(node),
        Task::SaveSnapshot => restore::save(node),
        Task::WriteRevisions { count } => restore::write_revisions(node, *count),
        Task::RestoreSnapshot { token, bump } => restore::build(node, token, *bump),
        Task::SwapData => restore::swap(node),
        Task::RollBack => restore::roll_back(node),
        Task::CheckRestored => Ok(work::so_far(restore::check(node))),
        Task::LoseData => replacement::lose_data(node),
        Task::RemoveMember => replacement::remove(node),
        Task::AddLearner => replacement::add_learner(node),
        Task::Promote => replacement::promote(node),
        Task::Rejoin => replacement::rejoin(node),
        Task::CheckReplaced => Ok(work::so_far(replacement::check(node))),
        Task::WriteBallast { values } => etcd_quota::write_ballast(node, *values),
        Task::HandOverLeadership => defragmentation::hand_over(node),
        Task::Defragment => defragmentation::defragment(node),
        Task::Corrupt => corruption::corrupt(node),
        Task::Mend => corruption::mend(node),
        Task::CloseApi => api_server::close(node),
        Task::OpenApi => api_server::open(node),
        Task::RestartApi { grace } => api_server::restart(node, grace.0),
        Task::CheckApi => Ok(work::so_far(api_server::check(node))),
        Task::GenerateKey => keys::generate(node),
        Task::VerifyWithKey { keep_old } => keys::verify(node, *keep_old),
        Task::SignWithKey => keys::sign(node),
        Task::VerifyWithAllKeys => keys::verify_with_all(node),
        Task::CheckSigning => Ok(work::so_far(keys::check(node))),
        Task::CheckRelease => Ok(work::finally(upgrade::check_release(node))),
        Task::StartKubeadm { first } => upgrade::start(node, *first),
        Task::CheckKubeadm => Ok(upgrade::check_kubeadm(node)),
        Task::StopKubeadm => Ok(upgrade::stop(node)),
        Task::InstallKubelet => upgrade::install_kubelet(node),
        Task::CheckVersions { kubelet } => Ok(work::so_far(upgrade::check_versions(node, *kubelet))),
        Task::Receive { .. } | Task::FetchRelease { .. } => {
            Err(Error::UnsupportedAction { action: task.name().to_owned() })
        }
    }
}
