use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AT_ONCE, Effect, EvidenceCheck, Fault, Injection, Site, Target, all};
use crate::{
    action::{Capability, NodeAction},
    time::Span,
};

/// The node's own deadline must not free etcd while it is still being filled. On a kind node, the command for it has a time
/// limit of two minutes.
const FILLING: Span = Span::seconds(120);

/// `fillEtcd:` writes into etcd until its quota is used up and an alarm is raised. At the end it deletes the data, compacts
/// and defragments etcd, and disarms the alarm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FillEtcd {
    /// The node through whose member the data is written.
    pub on: Target,
    /// Duration of the fault.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for FillEtcd {
    target_and_duration!();

    fn set_up(&self) -> Span {
        FILLING
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::EtcdFull]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::EtcdAccess, Capability::EtcdQuota]
    }

    fn describe(&self, nodes: &str) -> String {
        format!("etcd's quota used up through {nodes} for {}", self.duration)
    }

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        let alarm = |check: &str, raised: bool| {
            EvidenceCheck::new(site.node, check, NodeAction::ReadEtcdSpace, AT_ONCE, move |seen| match &seen
                .space
            {
                Some(space) if raised => space.alarms.iter().any(|alarm| alarm == "NOSPACE"),
                Some(space) => space.alarms.is_empty(),
                None => false,
            })
        };
        Ok(Injection {
            undo: all([NodeAction::EtcdFree]),
            actions: all([NodeAction::EtcdFill]),
            checks: vec![alarm("the alarm NOSPACE is raised", true)],
            final_checks: vec![alarm("the alarm NOSPACE is still raised at the end of the fault", true)],
            undo_checks: vec![alarm("no alarm is raised after etcd was freed", false)],
            ..Injection::default()
        })
    }
}
