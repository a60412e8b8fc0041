//! Actions on simulated nodes. They return the same reports as on kind nodes.

use std::{cell::Cell, time::Duration};

use async_trait::async_trait;
use recoup_model::{
    action::{ActionReport, DropRule, HoldMethod, NodeAction, Process, ProcessState, Signal},
    await_process::{ProcessChange, ProcessWait, WaitReport},
    snapshot::{ADDRESS, NAMESPACE, STATE},
    time::Span,
};
use tokio::time::{Instant, sleep};

use super::{
    SimCluster,
    model::{ActionError, Filter, Running, World, timing},
};
use crate::{ClusterError, Nodes, cluster::LOAD_NAMESPACE};

/// Half of a `docker exec`'s round trip (0.1 s, measured).
const HALF_EXEC: Duration = timing::ms(50);

#[async_trait]
impl Nodes for SimCluster {
    async fn act(&self, name: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        let node = self.node(name).map_err(|_| ClusterError::NoSuchNode(name.to_owned()))?;
        let cluster = self.clone();
        let sent = action.clone();
        // As with `docker exec`, the action is performed even if the caller stops waiting for the response.
        let carried_out = tokio::spawn(async move {
            sleep(HALF_EXEC).await;
            let report = match &sent {
                NodeAction::AwaitProcess(wait) => cluster.await_process(node, wait).await,
                _ => act(&mut cluster.lock_world(), node, &sent),
            };
            sleep(HALF_EXEC).await;
            report
        });
        let report = carried_out.await.unwrap_or_else(|error| Err(ActionError::Task(error)));
        report.map_err(|error| ClusterError::Command {
            command: format!("{} on {name}", action.name()),
            status: "not performed".into(),
            output: error.to_string(),
        })
    }
}

impl SimCluster {
    /// Polls at every tick until a process has started or exited.
    async fn await_process(&self, node: usize, wait: &ProcessWait) -> Result<ActionReport, ActionError> {
        let began = Instant::now();
        let mut waited = WaitReport::default();
        loop {
            let looked = began.elapsed();
            let seen = act(&mut self.lock_world(), node, &NodeAction::Inspect { process: wait.process });
            if let Ok(mut report) = seen {
                let processes = &report.processes;
                let happened = match &wait.change {
                    ProcessChange::OtherThan(ids) => processes.iter().any(|seen| !ids.contains(&seen.id)),
                    ProcessChange::Gone(ids) => !processes.iter().any(|seen| ids.contains(&seen.id)),
                    ProcessChange::NoneLeft => processes.is_empty(),
                };
                match happened {
                    true => waited.seen_before = Some(Span(HALF_EXEC)),
                    false => waited.missed_after = Some(Span(HALF_EXEC + looked)),
                }
                if happened || looked >= wait.within.0 {
                    report.waited = Some(waited);
                    return Ok(report);
                }
            } else if looked.is_zero() || looked >= wait.within.0 {
                // If the node is paused during the wait, polling continues until it is unpaused or the time
                // is up.
                return seen;
            }
            sleep(timing::TICK).await;
        }
    }
}

fn states<'a>(running: impl IntoIterator<Item = &'a Running>) -> Vec<ProcessState> {
    let state =
        |run: &Running| ProcessState { id: run.id.clone(), state: if run.stopped { 'T' } else { 'S' } };
    running.into_iter().map(state).collect()
}

/// Performs an action. An undo with nothing to do reports `changed: false`.
pub(super) fn act(world: &mut World, node: usize, action: &NodeAction) -> Result<ActionReport, ActionError> {
    if world.nodes[node].paused && !works_while_paused(action) {
        return Err(ActionError::NodePaused { node: world.nodes[node].name.clone() });
    }
    let mut report = ActionReport::default();
    let processes_of = |world: &World, process| states(world.running(node, process));
    match action {
        NodeAction::Pause => report.changed = world.pause(node, true),
        NodeAction::Unpause => report.changed = world.pause(node, false),
        NodeAction::InspectNode => {}
        NodeAction::Snapshot => report.snapshot = snapshot(world, node),
        NodeAction::Inspect { process } => report.processes = processes_of(world, *process),
        NodeAction::Signal { process, signal, only } => {
            report.processes = processes_of(world, *process);
            report.processes.retain(|seen| only.as_ref().is_none_or(|only| seen.id == *only));
            report.changed = !report.processes.is_empty() && world.signal(node, *process, *signal);
        }
        NodeAction::SignalPod { pod, signal } => {
            let now = world.now;
            let found = world.pods.iter_mut().find(|known| known.name == *pod && known.node == Some(node));
            let container = &mut found.ok_or_else(|| ActionError::NoSuchPod { pod: pod.clone() })?.container;
            report.processes = states(&container.running);
            report.changed = match signal {
                Signal::Kill | Signal::Term => container.end(now),
                Signal::Stop | Signal::Cont => container.freeze(*signal == Signal::Stop, false, now),
            };
        }
        NodeAction::StaticPodHold { pod, kill, by } => {
            report.processes = processes_of(world, pod.process());
            report.changed = hold(world, node, pod.process(), *kill, *by)?;
        }
        NodeAction::ContainerHold { process } => {
            report.processes = processes_of(world, *process);
            report.changed = hold(world, node, *process, true, HoldMethod::Runtime)?;
        }
        NodeAction::StaticPodRestore { pod } => report.changed = release(world, node, pod.process())?,
        NodeAction::ContainerRelease { process } => report.changed = release(world, node, *process)?,
        NodeAction::UnitStop { unit } => {
            report.processes = processes_of(world, unit.process());
            world.end(node, unit.process());
            let slot = world.slot(node, unit.process())?;
            report.changed = slot.held.replace(HoldMethod::Manifest).is_none();
        }
        NodeAction::UnitStart { unit } | NodeAction::UnitRestart { unit } => {
            let process = unit.process();
            world.slot(node, process)?.held = None;
            if matches!(action, NodeAction::UnitRestart { .. }) {
                world.end(node, process);
            }
            report.changed = world.pid(node, process).is_none();
            if report.changed {
                world.start(node, process);
            }
            report.processes = processes_of(world, process);
        }
        NodeAction::UnitOverride { unit, settings } => {
            world.nodes[node].drop_ins.insert(unit.process(), settings.clone());
            report.changed = true;
        }
        NodeAction::UnitOverrideRemove { unit } => {
            report.changed = world.nodes[node].drop_ins.remove(&unit.process()).is_some();
            if report.changed && world.pid(node, unit.process()).is_none() {
                world.start(node, unit.process());
            }
        }
        NodeAction::ManifestArgs { pod, args } => {
            report.changed = world.set_flags(node, pod.process(), Some(args))?;
        }
        NodeAction::ManifestRestore { pod } => report.changed = world.set_flags(node, pod.process(), None)?,
        NodeAction::RunsWith { pod, args } if world.runs_with(node, pod.process(), args) => {
            report.processes = processes_of(world, pod.process());
        }
        NodeAction::RunsWith { .. } => {}
        NodeAction::DropAdd { rule } => {
            add_filter(world, node, rule.clone(), None);
            report.changed = true;
        }
        NodeAction::Disconnect { process, tag } => {
            let rule = DropRule { tag: tag.clone(), peers: Vec::new(), ports: Vec::new(), only: None };
            add_filter(world, node, rule, Some(*process));
            report.processes = processes_of(world, *process);
            report.changed = true;
        }
        NodeAction::DropRemove { tag } => {
            let removed = world.nodes[node].filters.extract_if(.., |filter| filter.rule.tag == *tag);
            report.changed = removed.count() > 0;
        }
        NodeAction::DropCount { tag } => {
            let filters = world.nodes[node].filters.iter().filter(|filter| filter.rule.tag == *tag);
            report.packets = filters.map(|filter| filter.packets.get()).sum();
        }
        NodeAction::DeadlineSet { id, after, undo, step } => {
            let deadline = (world.now + after.0, *step, (**undo).clone());
            world.nodes[node].deadlines.insert(id.clone(), deadline);
            report.changed = true;
            report.how = Some("SIMULATED".into());
        }
        NodeAction::DeadlineClear { id } => {
            report.changed = world.nodes[node].deadlines.remove(id).is_some();
        }
        other => return Err(ActionError::UnsupportedAction { action: other.name() }),
    }
    report.paused = world.nodes[node].paused;
    world.note_changes();
    Ok(report)
}

/// Adds a packet filter, replacing any filters with the same tag.
fn add_filter(world: &mut World, node: usize, rule: DropRule, only_of: Option<Process>) {
    let filters = &mut world.nodes[node].filters;
    filters.retain(|filter| filter.rule.tag != rule.tag);
    filters.push(Filter { rule, only_of, packets: Cell::new(0) });
}

/// Whether the action works without running anything on the node.
fn works_while_paused(action: &NodeAction) -> bool {
    use NodeAction::{DeadlineClear, DeadlineSet, InspectNode, Pause, Snapshot, Unpause};
    matches!(action, Pause | Unpause | InspectNode | Snapshot | DeadlineClear { .. })
        || matches!(action, DeadlineSet { undo, .. } if **undo == Unpause)
}

/// Allows a pod to restart; true if it was held.
fn release(world: &mut World, node: usize, process: Process) -> Result<bool, ActionError> {
    let now = world.now;
    let slot = world.slot(node, process)?;
    let held = slot.held.take().is_some();
    if held {
        slot.removed_at = None;
        slot.forget_back_off(now);
    }
    Ok(held)
}

/// Terminates a pod's process and prevents its restart. Returns true unless the pod was already held.
fn hold(
    world: &mut World,
    node: usize,
    process: Process,
    kill: bool,
    by: HoldMethod,
) -> Result<bool, ActionError> {
    let now = world.now;
    let slot = world.slot(node, process)?;
    if by == HoldMethod::Runtime && slot.running.is_none() && slot.held.is_none() {
        return Err(ActionError::NotRunning(process));
    }
    let changed = slot.held.is_none();
    slot.held = slot.held.or(Some(by));
    if by == HoldMethod::Manifest {
        slot.removed_at = Some(now + timing::MANIFEST);
    }
    if kill || by == HoldMethod::Runtime {
        world.signal(node, process, if kill { Signal::Kill } else { Signal::Term });
    }
    Ok(changed)
}

/// Lists all node state that a fault could leave behind, as sorted lines.
fn snapshot(world: &World, index: usize) -> Vec<String> {
    let node = &world.nodes[index];
    let mut lines: Vec<String> = node.deadlines.keys().map(|id| format!("recoup's deadline: {id}")).collect();
    if node.paused {
        lines.push("the node is paused".to_owned());
        return lines;
    }
    lines.push(format!("{ADDRESS}{}", node.address));
    lines.extend(node.filters.iter().map(|filter| format!("packet filter: {:?}", filter.rule)));
    lines.extend(node.drop_ins.iter().map(|(unit, all)| format!("drop-in of {unit}.service: {all:?}")));
    for (process, slot) in &node.slots {
        if slot.running.as_ref().is_some_and(|run| run.stopped) {
            lines.push(format!("stopped process: {process}"));
        }
        match (process, slot.held) {
            (Process::Kubelet | Process::Containerd, _) => {
                let state = if slot.running.is_some() { "active" } else { "inactive" };
                lines.push(format!("{STATE}{process}.service: {state}"));
            }
            (_, Some(HoldMethod::Manifest)) => {
                lines.push(format!("recoup's file: recoup-held/{process}.yaml"))
            }
            (_, Some(HoldMethod::Runtime)) => lines.push(format!("stopped process: runtime of {process}")),
            (_, None) => {
                let state = if node.flags.contains_key(process) { "changed" } else { "as made" };
                lines.push(format!("manifest {process}.yaml: {state}"));
            }
        }
    }
    let pods = world.pods.iter().filter(|pod| pod.node == Some(index));
    let stopped = pods.filter(|pod| pod.container.running.as_ref().is_some_and(|run| run.stopped));
    lines.extend(stopped.map(|_| "stopped process: recoup-workload".to_owned()));
    if index < world.planes && world.load_objects > 0 {
        lines.push(format!("{NAMESPACE}{LOAD_NAMESPACE}"));
    }
    lines.sort();
    lines
}
