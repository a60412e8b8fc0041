//! When each fault was active, and which components it kept from working.

use std::time::Duration;

use recoup_model::{
    action::Process,
    faults::{Declared, Effect, Step, WatchFault},
    state::known_issues::Trigger,
    time::Offset,
};

use crate::analysis::{
    states::{leases, renewals},
    timeline::{StepTrace, Timeline, responses},
};

/// The end of an interval that has not ended.
pub(super) const OPEN: Offset = Offset(u64::MAX);
/// An informer waits for up to 30 s plus the same jitter before it retries.
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/cache/reflector.go>
pub(super) const INFORMER_BACKOFF: Duration = Duration::from_secs(60);
/// A node component has started and synced within this time after its fault.
const STARTUP: Duration = Duration::from_secs(15);
/// A Lease that is not renewed for this long has no working leader. A leader renews it every 2 s; see
/// `RetryPeriod` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>.
const MISSED_RENEWALS: Duration = Duration::from_secs(4);

/// One effect of a step, with its nodes and its interval.
pub(super) struct ActiveFault<'t> {
    pub step: &'t Step,
    pub effect: Effect,
    /// Empty if the step has no target nodes.
    nodes: &'t [String],
    is_on_control_plane: bool,
    pub from: Offset,
    pub to: Offset,
}

/// The faults that have begun.
pub(super) fn active_faults(timeline: &Timeline) -> Vec<ActiveFault<'_>> {
    let mut all = Vec::new();
    for (number, step, trace) in timeline.faults() {
        let has_missed =
            |trace: &StepTrace| trace.injected.is_empty() && timeline.requests.over.contains(&number);
        let Some(trace) = trace.filter(|trace| !has_missed(trace)) else { continue };
        for effect in step.fault().effects() {
            let to = if step.duration().is_some() {
                trace.undone.iter().map(|(.., ended)| *ended).max()
            } else if effect.restarts().is_some() {
                trace.returns.iter().map(|(_, time)| time.at).max()
            } else {
                trace.injected.iter().map(|injection| injection.done).max()
            };
            all.push(ActiveFault {
                step,
                effect,
                nodes: &trace.targets,
                is_on_control_plane: trace.targets.iter().any(|node| timeline.control_planes.contains(node)),
                from: trace.started,
                to: to.unwrap_or(OPEN),
            });
        }
    }
    all
}

/// The intervals in which the controller-manager or the scheduler had no leader that renewed its Lease.
pub(super) fn leaderless(timeline: &Timeline) -> Vec<(Process, Offset, Offset)> {
    let mut all = Vec::new();
    for (name, series) in leases(timeline) {
        let Some(process) = Process::ALL.into_iter().find(|process| process.program() == name) else {
            continue;
        };
        let renewals = renewals(responses(series));
        for (index, renewal) in renewals.iter().enumerate().filter(|(_, one)| one.age() >= MISSED_RENEWALS) {
            all.push((process, renewal.first, renewals.get(index + 1).map_or(OPEN, |next| next.first)));
        }
    }
    all
}

/// Whether every node has its own instance of a component.
pub(super) fn is_node_component(process: Process) -> bool {
    matches!(process, Process::Kubelet | Process::Containerd | Process::KubeProxy | Process::PodNetworkDaemon)
}

impl ActiveFault<'_> {
    /// Whether the fault affects a node. An empty name stands for any node.
    pub fn is_on(&self, node: &str) -> bool {
        node.is_empty() || self.nodes.is_empty() || self.nodes.iter().any(|own| own == node)
    }

    /// Whether the fault may make the API unavailable for some clients.
    pub fn may_affect_api(&self) -> bool {
        match (self.effect.process(), &self.effect) {
            (Some(process), _) => matches!(process, Process::Etcd | Process::KubeApiserver),
            (_, Effect::NodeHangs | Effect::NodeStops) => self.is_on_control_plane,
            (_, Effect::Objects) => self.step.duration().is_some(),
            (_, Effect::ContainerEnds | Effect::PodUnready | Effect::PodsEnd | Effect::Requests { .. }) => {
                false
            }
            _ => true,
        }
    }

    /// Whether the fault may keep one of these components from acting on an object of a node.
    pub fn blocks(&self, components: &[Process], node: &str) -> bool {
        let blocks = |component: &Process| {
            let is_dependency = *component == Process::Kubelet
                && matches!(self.effect.process(), Some(Process::Containerd | Process::PodNetworkDaemon));
            match is_node_component(*component) {
                true => (is_dependency || self.effect.hits(component.program())) && self.is_on(node),
                false => self.effect.process() == Some(*component),
            }
        };
        self.may_affect_api() || components.iter().any(blocks)
    }

    /// The time that a component may need after the end of the fault before it works again.
    pub fn recovery_time(&self) -> Duration {
        match (self.step, self.effect.process()) {
            (Step::Requests(rule), _) => match rule.watches {
                Some(WatchFault::Late(delay)) => delay.0,
                // The client first has to notice a dead connection or a silent watch.
                _ if rule.duration.is_none() => INFORMER_BACKOFF * 2,
                _ => INFORMER_BACKOFF,
            },
            _ if self.may_affect_api() || self.effect.freezes() => INFORMER_BACKOFF,
            _ => STARTUP,
        }
    }

    /// Whether the fault kills or stops this component, but not its node.
    pub fn restarts(&self, component: Process) -> bool {
        let kills_client = matches!(self.step, Step::Requests(rule) if rule.kill.is_some());
        (kills_client || matches!(self.effect, Effect::Ends { .. } | Effect::StaysDown { .. }))
            && self.effect.process() == Some(component)
    }

    /// Whether the fault only delays or interrupts watches.
    pub fn affects_only_watches(&self) -> bool {
        matches!(self.step, Step::Requests(rule) if rule.watches.is_some())
    }

    /// Whether the fault may take objects back to an earlier state.
    pub fn may_roll_back(&self) -> bool {
        matches!(self.step, Step::RestoreEtcd(_)) || self.effect == Effect::Declared(Declared::WritesLost)
    }

    /// Whether the fault is the trigger of a known issue, for a violation on a node.
    pub fn is(&self, trigger: Trigger, node: &str) -> bool {
        let is_reboot = self.effect == Effect::NodeStops;
        match trigger {
            Trigger::NodeReboot => is_reboot && self.is_on(node),
            Trigger::Restart(process) if is_node_component(process) => {
                let is_upgrade = matches!(self.step, Step::Upgrade(_));
                is_upgrade || ((is_reboot || self.restarts(process)) && self.is_on(node))
            }
            // A leader exits if it cannot renew its Lease.
            Trigger::Restart(process) => self.restarts(process) || self.may_affect_api(),
            Trigger::StaleCache(process) => {
                let is_stale = matches!(self.effect, Effect::Requests { .. }) || self.effect.freezes();
                self.may_affect_api() || (is_stale && self.effect.process() == Some(process))
            }
        }
    }
}
