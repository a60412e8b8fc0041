use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault, Injection, ProcedurePhase, Site, Target, all, procedure::task_injection};
use crate::{
    action::{Capability, NodeAction, Process},
    impairment::Limit,
    maintenance::Task,
    quantity::Bytes,
    time::Span,
};

/// Time for a member to catch up, and for its clients to notice, before the next one is blocked.
const SETTLE: Duration = Duration::from_secs(5);
/// The sum of the task timeouts for writing the ballast and defragmenting three members.
const LONGEST: Span = Span::seconds(480);
/// The largest ballast that can be written within the task's timeout.
const MOST: Bytes = Bytes(256 << 20);

/// `defragment:` defragments every etcd member. A member serves no reads or writes while it is defragmented.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Defragment {
    /// If `true`, defragments one member at a time, and first transfers leadership away from that member. If
    /// `false`, defragments all members at once.
    pub one_at_a_time: bool,
    /// The amount of filler data to write first, from `1Mi` to `256Mi` in whole MiB. Afterwards, recoup
    /// deletes the data, compacts etcd's history and defragments the members again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ballast: Option<Bytes>,
    /// Limits a member's disk writes per second during defragmentation, for example `8Mi`. This makes a small
    /// database take as long as a large one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_bytes: Option<Bytes>,
}

impl Defragment {
    fn member(&self) -> Injection {
        let process = Process::Etcd;
        let limit = self.write_bytes.map(|bytes| Limit { write_bytes: Some(bytes), ..Limit::default() });
        let clear = limit.map(|_| NodeAction::LimitClear { process });
        let actions = [
            self.one_at_a_time.then(|| Task::HandOverLeadership.into()),
            limit.map(|limit| NodeAction::LimitSet { process, limit }),
            Some(Task::Defragment.into()),
            clear.clone(),
        ];
        Injection { undo: all(clear), actions: all(actions.into_iter().flatten()), ..Injection::default() }
    }
}

impl Fault for Defragment {
    fn on(&self) -> Option<&Target> {
        Some(&Target::ControlPlanes)
    }

    fn shortest_duration(&self) -> Span {
        Span(SETTLE * if self.one_at_a_time { 3 } else { 1 })
    }

    fn set_up(&self) -> Span {
        LONGEST
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::Maintained { process: Process::Etcd }]
    }

    fn needs(&self) -> Vec<Capability> {
        let others =
            [self.ballast.map(|_| Capability::EtcdQuota), self.write_bytes.map(|_| Capability::IoLimit)];
        others.into_iter().flatten().chain([Capability::EtcdAccess, Capability::StaticPods]).collect()
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some("an etcd database file")
    }

    fn describe(&self, nodes: &str) -> String {
        let how =
            if self.one_at_a_time { "one at a time, after transferring leadership" } else { "all at once" };
        let ballast = self.ballast.map(|bytes| format!(", with {bytes} of filler data")).unwrap_or_default();
        let rate = self.write_bytes.map(|bytes| format!(", writing {bytes} per second")).unwrap_or_default();
        format!("etcd on {nodes} defragmented {how}{ballast}{rate}")
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let is_outside = self.ballast.is_some_and(|bytes| bytes.0 < 1 << 20 || bytes > MOST);
        reject_if(is_outside, ".ballast", &format!("must be from 1Mi to {MOST}"));
        reject_if(self.write_bytes == Some(Bytes(0)), ".writeBytes", "must be at least 1");
    }

    fn procedure(&self, site: &Site<'_>) -> Vec<ProcedurePhase> {
        let first = || site.hit.iter().take(1);
        let ballast = self.ballast.map(|bytes| {
            let task = Task::WriteBallast { values: bytes.0 >> 20 };
            let write = |_: &String| Injection {
                undo: all([NodeAction::EtcdFree]),
                ..task_injection([task.clone()])
            };
            ProcedurePhase::on(task.name(), first(), write).then_pause(SETTLE)
        });
        let batches = site.hit.chunks(if self.one_at_a_time { 1 } else { usize::MAX });
        let members = batches.map(|nodes| {
            ProcedurePhase::on(Task::Defragment.name(), nodes, |_| self.member()).then_pause(SETTLE)
        });
        let free = |_: &String| Injection { actions: all([NodeAction::EtcdFree]), ..Injection::default() };
        let free = self.ballast.map(|_| ProcedurePhase::on("removing the filler data", first(), free));
        ballast.into_iter().chain(members).chain(free).collect()
    }
}
