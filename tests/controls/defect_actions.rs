//! A cluster's defect as actions on its nodes, each with its undo.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, Result, bail};
use recoup_clusters::{Attempt, Cluster, ClusterError};
use recoup_engine::undo_log::UndoLog;
use recoup_model::{
    action::{DropRule, HoldMethod, NodeAction, Signal},
    cluster::{
        observation::{Observation, Observed, holder_node},
        topology::NodeRole,
    },
    maintenance::Task,
};

use crate::control::{ClusterDefect, NodeDefect, Where};

/// An action on a node, and its undo.
pub struct DefectAction {
    pub node: String,
    pub action: NodeAction,
    pub undo: NodeAction,
}

/// Whether the action injects a fault. Inspections, undos and preparations do not.
pub fn injects(action: &NodeAction) -> bool {
    match action {
        NodeAction::Signal { signal, .. } | NodeAction::SignalPod { signal, .. } => *signal != Signal::Cont,
        NodeAction::StaticPodHold { .. }
        | NodeAction::ContainerHold { .. }
        | NodeAction::UnitStop { .. }
        | NodeAction::Pause
        | NodeAction::DropAdd { .. }
        | NodeAction::Disconnect { .. }
        | NodeAction::SlowAdd { .. }
        | NodeAction::LimitSet { .. }
        | NodeAction::CertificateExpire { .. }
        | NodeAction::EtcdFill => true,
        _ => false,
    }
}

/// The undo of an injected action, if it has one.
pub fn undo_of(action: &NodeAction) -> Option<NodeAction> {
    match action {
        NodeAction::Signal { process, signal: Signal::Stop, only } => {
            Some(NodeAction::Signal { process: *process, signal: Signal::Cont, only: only.clone() })
        }
        NodeAction::StaticPodHold { pod, .. } => Some(NodeAction::StaticPodRestore { pod: *pod }),
        NodeAction::ContainerHold { process } => Some(NodeAction::ContainerRelease { process: *process }),
        NodeAction::UnitStop { unit } => Some(NodeAction::UnitStart { unit: *unit }),
        NodeAction::Pause => Some(NodeAction::Unpause),
        NodeAction::DropAdd { rule } => Some(NodeAction::DropRemove { tag: rule.tag.clone() }),
        NodeAction::Disconnect { tag, .. } => Some(NodeAction::DropRemove { tag: tag.clone() }),
        NodeAction::SlowAdd { rule, .. } => Some(NodeAction::SlowRemove { tag: rule.tag.clone() }),
        NodeAction::LimitSet { process, .. } => Some(NodeAction::LimitClear { process: *process }),
        NodeAction::CertificateExpire { process } => {
            Some(NodeAction::CertificateRestore { process: *process })
        }
        NodeAction::EtcdFill => Some(NodeAction::EtcdFree),
        _ => None,
    }
}

/// Whether the action undoes a fault. SIGCONT to a pod does not count: the engine uses it to inspect the pod.
pub fn undoes(action: &NodeAction) -> bool {
    matches!(
        action,
        NodeAction::Signal { signal: Signal::Cont, .. }
            | NodeAction::StaticPodRestore { .. }
            | NodeAction::ContainerRelease { .. }
            | NodeAction::UnitStart { .. }
            | NodeAction::Unpause
            | NodeAction::DropRemove { .. }
            | NodeAction::SlowRemove { .. }
            | NodeAction::LimitClear { .. }
            | NodeAction::CertificateRestore { .. }
            | NodeAction::EtcdFree
    )
}

/// The node whose component holds a Lease.
pub async fn holder(cluster: &dyn Cluster, lease: &str) -> Result<String> {
    let observation = Observation::Lease { name: lease.to_owned() };
    let mut last = None;
    // Each attempt goes to a different API server.
    for number in 0..6 {
        match cluster.observe(&observation, Attempt { number, timeout: Duration::from_secs(2) }).await {
            Ok(Observed::Lease { holder, .. }) if !holder.is_empty() => {
                return Ok(holder_node(&holder).to_owned());
            }
            other => last = Some(other),
        }
    }
    bail!("the Lease {lease} has no holder: {last:?}")
}

/// The nodes that have the defect; `targeted` is the node of the first fault.
async fn nodes(cluster: &dyn Cluster, on: &Where, targeted: Option<&str>) -> Result<Vec<String>> {
    let with = |role| cluster.fingerprint().with_role(role).map(|node| node.name.clone());
    let mut nodes: Vec<String> = match on {
        Where::ControlPlanes => with(NodeRole::ControlPlane).collect(),
        Where::ControlPlane => with(NodeRole::ControlPlane).take(1).collect(),
        Where::Workers => with(NodeRole::Worker).collect(),
        Where::Worker => with(NodeRole::Worker).take(1).collect(),
        Where::StandbysOf(lease) => {
            let holder = holder(cluster, lease).await?;
            with(NodeRole::ControlPlane).filter(|node| *node != holder).collect()
        }
        Where::Hit => vec![targeted.context("no fault has targeted a node yet")?.to_owned()],
        Where::OtherWorkers => with(NodeRole::Worker).filter(|node| targeted != Some(node)).collect(),
    };
    nodes.dedup();
    anyhow::ensure!(!nodes.is_empty(), "no node of this cluster can have the defect");
    Ok(nodes)
}

/// The actions that apply the defect. `flapping` has none, because it runs as a separate task.
pub async fn plan_actions(
    cluster: &dyn Cluster,
    defect: &ClusterDefect,
    targeted: Option<&str>,
) -> Result<Vec<DefectAction>> {
    let mut actions = Vec::new();
    for node in nodes(cluster, &defect.on, targeted).await? {
        let mut add = |action, undo| actions.push(DefectAction { node: node.clone(), action, undo });
        match &defect.what {
            NodeDefect::Flags(flags) => add(
                NodeAction::ManifestArgs { pod: flags.pod, args: flags.args.clone() },
                NodeAction::ManifestRestore { pod: flags.pod },
            ),
            NodeDefect::UnitSettings(unit) => add(
                NodeAction::UnitOverride { unit: unit.unit, settings: unit.settings.clone() },
                NodeAction::UnitOverrideRemove { unit: unit.unit },
            ),
            NodeDefect::StaticPodDown(pod) => add(
                NodeAction::StaticPodHold { pod: *pod, kill: true, by: HoldMethod::Manifest },
                NodeAction::StaticPodRestore { pod: *pod },
            ),
            NodeDefect::UnitDown(unit) => {
                add(NodeAction::UnitStop { unit: *unit }, NodeAction::UnitStart { unit: *unit });
            }
            NodeDefect::Frozen(process) => {
                let process = *process;
                let found = cluster.act(&node, &NodeAction::Inspect { process }).await?.processes;
                anyhow::ensure!(!found.is_empty(), "no {process} runs on {node}");
                for one in found {
                    let only = Some(one.id);
                    add(
                        NodeAction::Signal { process, signal: Signal::Stop, only: only.clone() },
                        NodeAction::Signal { process, signal: Signal::Cont, only },
                    );
                }
            }
            NodeDefect::Disconnected(process) => {
                let process = *process;
                let tag = "control".to_owned();
                add(NodeAction::Disconnect { process, tag: tag.clone() }, NodeAction::DropRemove { tag });
            }
            NodeDefect::Dropped(ports) => {
                let tag = "control".to_owned();
                let planes = cluster.fingerprint().with_role(NodeRole::ControlPlane);
                let peers = planes.filter(|peer| peer.name != node).map(|peer| peer.address.to_string());
                let rule =
                    DropRule { tag: tag.clone(), peers: peers.collect(), ports: ports.clone(), only: None };
                add(NodeAction::DropAdd { rule }, NodeAction::DropRemove { tag });
            }
            NodeDefect::Flapping(_) => {}
            NodeDefect::Corrupted => add(Task::Corrupt.into(), Task::Repair.into()),
        }
    }
    Ok(actions)
}

/// Writes an undo to the control's own undo log. Call this before running the action.
pub fn register_undo(undo_log: &UndoLog, cluster: &dyn Cluster, node: &str, undo: NodeAction) -> Result<()> {
    let fingerprint = cluster.fingerprint();
    undo_log.register_undo(fingerprint.provider, &fingerprint.cluster, node, 0, undo)?;
    Ok(())
}

/// Runs all pending undos in the control's own undo log, latest first.
pub async fn undo_all(undo_log: &UndoLog, cluster: &dyn Cluster) -> Result<(), ClusterError> {
    for entry in undo_log.pending() {
        if let recoup_model::actions::Action::Node(undo) = &entry.undo {
            cluster.act(&entry.node, undo).await?;
        }
        // Undos are idempotent, so a failed undo log write is harmless.
        undo_log.done(entry.id).ok();
    }
    Ok(())
}

/// Converts a failure to apply the defect into an error for the harness.
pub fn failed(error: &anyhow::Error) -> ClusterError {
    ClusterError::Missing {
        missing: format!("the defect could not be applied: {error:#}"),
        remedy: "inspect the nodes".into(),
    }
}

/// The distinct nodes that the actions run on.
pub fn affected_nodes(actions: &[DefectAction]) -> BTreeSet<String> {
    actions.iter().map(|planned| planned.node.clone()).collect()
}
