use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Effect, EvidenceCheck, Fault, Injection, ProcedurePhase, Rebuild, Site, Target, all,
    procedure::{REPLACED, RESTART_TIMEOUT, mark_dirty, task_injection},
};
use crate::{
    action::{Capability, NodeAction, Process, StaticPod},
    defaults::seconds,
    maintenance::Task,
    time::Span,
};

/// `replaceMember:` stops an etcd member, removes its data, and starts a replacement at the same address.
/// This changes the cluster permanently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReplaceMember {
    /// The node of the etcd member, for example `raftFollower`.
    pub on: Target,
    /// How to replace the member: `learner` or `restart`.
    pub by: Replacement,
    /// The delay between removing the data and starting the replacement (default 5s).
    #[serde(default = "seconds::<5>")]
    pub after: Span,
}

/// How to replace an etcd member that lost its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Replacement {
    /// Removes the member, adds a learner, and promotes the learner when it has caught up. The node's API
    /// server is stopped in the meantime.
    Learner,
    /// Restarts the member with an empty data directory, which etcd does not support.
    Restart,
}

impl Fault for ReplaceMember {
    fn on(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn shortest_duration(&self) -> Span {
        Span(Span::seconds(5).0 + self.after.0)
    }

    fn set_up(&self) -> Span {
        Span(RESTART_TIMEOUT * 2 + self.after.0)
    }

    fn effects(&self) -> Vec<Effect> {
        [Process::Etcd, Process::KubeApiserver].map(|process| Effect::Maintained { process }).into()
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::Disposable, Capability::StaticPods, Capability::EtcdAccess]
    }

    fn rebuilds(&self) -> Option<Rebuild> {
        Some(if self.by == Replacement::Learner { Rebuild::Reusable } else { Rebuild::Spent })
    }

    fn describe(&self, nodes: &str) -> String {
        let how = match self.by {
            Replacement::Learner => "removed, added as a learner and promoted",
            Replacement::Restart => "restarted with an empty data directory",
        };
        format!("etcd data on {nodes} removed; after {}, the member is {how}", self.after)
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let is_one = matches!(
            self.on,
            Target::RaftLeader
                | Target::RaftFollower
                | Target::ControlPlane
                | Target::LeaseHolder(_)
                | Target::Node(_)
        );
        reject_if(!is_one, ".on", "must be one control plane node, for example raftFollower");
    }

    fn procedure(&self, site: &Site<'_>) -> Vec<ProcedurePhase> {
        let lose = |_: &String| Injection { undo: all([Task::Rejoin]), ..task_injection([Task::LoseData]) };
        let mut phases = vec![
            mark_dirty(site, "the replacement of an etcd member did not end with a pass"),
            ProcedurePhase::on(Task::LoseData.name(), site.hit, lose).then_pause(self.after.0),
        ];
        phases.extend(match self.by {
            Replacement::Learner => vec![
                ProcedurePhase::of_task(site.hit, &Task::RemoveMember),
                ProcedurePhase::of_task(site.hit, &Task::AddLearner),
                ProcedurePhase::on(Task::Promote.name(), site.hit, |node| {
                    let checks = vec![
                        EvidenceCheck::of_task(node, REPLACED, Task::CheckReplaced, RESTART_TIMEOUT)
                            .outcome(),
                    ];
                    Injection { checks, ..task_injection([Task::Promote]) }
                }),
            ],
            Replacement::Restart => {
                vec![ProcedurePhase::on("starting etcd without data", site.hit, |_| Injection {
                    actions: all([NodeAction::StaticPodRestore { pod: StaticPod::Etcd }]),
                    ..Injection::default()
                })]
            }
        });
        phases
    }
}
