use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, EvidenceCheck, Fault, IMMEDIATE_TIMEOUT, Injection, InjectionError, Site, Target, all};
use crate::{
    action::{Capability, NodeAction},
    time::Span,
};

/// The timeout for filling etcd on a kind node. It extends the node's undo deadline, so that the node does
/// not free etcd while recoup is still filling it.
const FILL_TIMEOUT: Span = Span::seconds(120);

/// `fillEtcd:` writes to etcd until its quota is exhausted and it raises the NOSPACE alarm. Afterwards,
/// recoup deletes the data, compacts and defragments etcd, and disarms the alarm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FillEtcd {
    /// The node whose etcd member receives the writes, for example `raftLeader`.
    pub on: Target,
    /// Duration of the fault, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for FillEtcd {
    target_and_duration!();

    fn set_up(&self) -> Span {
        FILL_TIMEOUT
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::EtcdFull]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::EtcdAccess, Capability::EtcdQuota]
    }

    fn describe(&self, nodes: &str) -> String {
        format!("etcd's quota exhausted by writes on {nodes} for {}", self.duration)
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let alarm = |check: &str, raised: bool| {
            EvidenceCheck::new(site.node, check, NodeAction::ReadEtcdSpace, IMMEDIATE_TIMEOUT, move |seen| {
                match &seen.space {
                    Some(space) if raised => space.alarms.iter().any(|alarm| alarm == "NOSPACE"),
                    Some(space) => space.alarms.is_empty(),
                    None => false,
                }
            })
        };
        Ok(Injection {
            undo: all([NodeAction::EtcdFree]),
            actions: all([NodeAction::EtcdFill]),
            checks: vec![alarm("etcd's NOSPACE alarm is active", true)],
            final_checks: vec![alarm("etcd's NOSPACE alarm is still active at the end of the fault", true)],
            undo_checks: vec![alarm("etcd has no active alarm after the cleanup", false)],
            ..Injection::default()
        })
    }
}
