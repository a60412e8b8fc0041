use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Declared, Effect, EvidenceCheck, Fault, IMMEDIATE_TIMEOUT, Injection, ProcedurePhase, Rebuild, Site,
    Target, all,
    procedure::{RESTART_TIMEOUT, RESTORED, mark_dirty, share},
};
use crate::{
    action::{Capability, HoldMethod, NodeAction, Process, StaticPod},
    defaults::{number, seconds},
    maintenance::Task,
    time::Span,
};

/// The revision bump that etcd suggests for a snapshot up to a week old. See
/// <https://etcd.io/docs/v3.6/op-guide/recovery/#restoring-with-revision-bump>.
const BUMP: u64 = 1_000_000_000;
/// The maximum number of writes that fit into the task's timeout.
const MOST_WRITES: u32 = 2000;

/// `restoreEtcd:` saves a snapshot, makes more writes, stops all API servers and etcd members, and restores
/// each member from the snapshot. Nothing on the workers is restarted. All writes after the snapshot must be
/// lost, and no others. This changes the cluster permanently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RestoreEtcd {
    /// If `true`, restores with `--bump-revision` and `--mark-compacted`, so that every informer relists. If
    /// `false`, the revision goes backwards and informers miss changes.
    pub bump_revision: bool,
    /// The number of writes that recoup makes after the snapshot, from 1 to 2000 (default 1000).
    #[serde(default = "number::<1000>")]
    pub writes: u32,
    /// The delay between the last of these writes and stopping the API servers (default 5s).
    #[serde(default = "seconds::<5>")]
    pub after: Span,
}

fn stop(node: &str, pod: StaticPod) -> Injection {
    let process = pod.process();
    let read = NodeAction::Inspect { process };
    let none =
        EvidenceCheck::new(node, format!("{process} is not running"), read, IMMEDIATE_TIMEOUT, |seen| {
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
        Span(RESTART_TIMEOUT * 2 + self.after.0)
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

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        reject_if(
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
                    EvidenceCheck::of_task(node, RESTORED, Task::CheckRestored, RESTART_TIMEOUT).outcome(),
                ],
                ..Injection::default()
            }
        };
        vec![
            mark_dirty(site, "a restore of its etcd did not end with a pass"),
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
