use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    AT_ONCE, Declared, Effect, EvidenceCheck, Fault, Injection, ProcedurePhase, Rebuild, Site, Target, all,
    procedure::{BACK_LIMIT, RESTORED, doubt, share},
};
use crate::{
    action::{Capability, HoldMethod, NodeAction, Process, StaticPod},
    defaults::{number, seconds},
    maintenance::Task,
    time::Span,
};

/// The number that etcd's guide to disaster recovery suggests: more than a busy cluster writes in a week.
const BUMP: u64 = 1_000_000_000;
/// At most so many writes are made within the time limit of their task.
const MOST_WRITES: u32 = 2000;

/// `restoreEtcd:` saves a snapshot, lets the cluster go on, stops all API servers and members, and restores each member
/// from the snapshot. Nothing on the workers is restarted. Exactly the writes after the snapshot must be lost. It
/// changes the cluster for good.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RestoreEtcd {
    /// Restore with `--bump-revision` and `--mark-compacted`, so that every watcher lists again. Without them, revisions
    /// go back, and watchers miss changes.
    pub bump_revision: bool,
    /// Writes after the snapshot, in addition to the cluster's own (default 1000).
    #[serde(default = "number::<1000>")]
    pub writes: u32,
    /// Time from these writes to the stop (default 5s).
    #[serde(default = "seconds::<5>")]
    pub after: Span,
}

fn stop(node: &str, pod: StaticPod) -> Injection {
    let process = pod.process();
    let read = NodeAction::Inspect { process };
    let none = EvidenceCheck::new(node, format!("no {process} runs"), read, AT_ONCE, |seen| {
        seen.processes.is_empty()
    });
    let actions = all([NodeAction::StaticPodHold { pod, kill: true, by: HoldMethod::Manifest }]);
    Injection { actions, checks: vec![none], ..Injection::default() }
}

impl Fault for RestoreEtcd {
    fn on(&self) -> Option<&Target> {
        Some(&Target::ControlPlanes)
    }

    fn shortest_duration(&self) -> Span {
        Span(Span::seconds(20).0 + self.after.0)
    }

    fn set_up(&self) -> Span {
        Span(BACK_LIMIT * 2 + self.after.0)
    }

    fn effects(&self) -> Vec<Effect> {
        let mut effects = Effect::Maintained { process: Process::Etcd }.with(&[Declared::WritesLost]);
        effects.push(Effect::Maintained { process: Process::KubeApiserver });
        effects
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::Disposable, Capability::StaticPods, Capability::EtcdAccess]
    }

    fn rebuilds(&self) -> Option<Rebuild> {
        Some(Rebuild::Reusable)
    }

    fn describe(&self, nodes: &str) -> String {
        let how = if self.bump_revision { "with" } else { "without" };
        format!(
            "etcd on {nodes} restored from a snapshot that is {} writes old, {how} a bumped revision",
            self.writes
        )
    }

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        refuse(
            !(1..=MOST_WRITES).contains(&self.writes),
            ".writes",
            &format!("must be from 1 to {MOST_WRITES}"),
        );
    }

    fn procedure(&self, site: &Site<'_>) -> Vec<ProcedurePhase> {
        let nodes = site.hit;
        let first = || site.hit.iter().take(1);
        let restore =
            Task::RestoreSnapshot { token: site.mark.to_owned(), bump: self.bump_revision.then_some(BUMP) };
        let start = |node: &String| {
            let pods = [StaticPod::Etcd, StaticPod::KubeApiserver];
            Injection {
                actions: all(pods.map(|pod| NodeAction::StaticPodRestore { pod })),
                checks: vec![
                    EvidenceCheck::of_task(node, RESTORED, Task::CheckRestored, BACK_LIMIT).outcome(),
                ],
                ..Injection::default()
            }
        };
        vec![
            doubt(site, "a restore of its etcd did not end with a pass"),
            ProcedurePhase::of_task(first(), &Task::SaveSnapshot),
            share(site),
            ProcedurePhase::of_task(first(), &Task::WriteRevisions { count: self.writes })
                .then_pause(self.after.0),
            ProcedurePhase::on("stopping the API servers", nodes, |node| Injection {
                undo: all([Task::RollBack]),
                ..stop(node, StaticPod::KubeApiserver)
            }),
            ProcedurePhase::of_task(nodes, &restore),
            ProcedurePhase::on("stopping etcd", nodes, |node| stop(node, StaticPod::Etcd)),
            ProcedurePhase::of_task(nodes, &Task::SwapData),
            ProcedurePhase::on("starting etcd and the API servers", nodes, start),
        ]
    }
}
