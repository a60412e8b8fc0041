//! How a plan takes nodes away, and how it does so on an existing cluster.

use std::time::Duration;

use super::Plan;
use crate::{
    action::Capability,
    faults::{Effect, Isolate, PauseFault, Step, StopNode, Target},
    suite::{Assertion, Since, When, Within},
    time::Span,
};

/// The time that a node gets to boot, if a budget was written for a node that only resumes.
const BOOT: Duration = Duration::from_secs(90);

/// The budget of `failover` from power-on until a node works.
const REJOIN: Span = Span::seconds(150);

impl Plan {
    /// Whether a step has a [node event](Step::node_event).
    pub fn has_node_event(&self) -> bool {
        self.steps.iter().any(|step| step.node_event().is_some())
    }

    /// The numbers of the steps that stop nodes, if the plan tests that those nodes rejoin.
    pub fn failover_steps(&self) -> Vec<u32> {
        let steps = (1..).zip(&self.steps).filter(|(_, step)| step.has(Effect::halts_node));
        if self.tests_rejoin() { steps.map(|(number, _)| number).collect() } else { Vec::new() }
    }

    /// Whether the plan tests only the loss of any one worker, and is thus repeated for further workers with a risk.
    pub fn follows_risks(&self) -> bool {
        self.turns.is_none()
            && matches!(&self.steps[..], [step] if step.on() == Some(&Target::Worker))
            && !self.failover_steps().is_empty()
    }

    /// Whether the plan takes further nodes away before the earlier ones are back.
    pub fn is_overlap(&self) -> bool {
        let takes_node = |step: &Step| step.has(Effect::takes_node);
        self.steps.iter().enumerate().filter(|(_, first)| takes_node(first)).any(|(index, first)| {
            let same = Target::SameAs(index as u32 + 1);
            let mut waited = Duration::ZERO;
            self.steps[index + 1..].iter().any(|later| {
                let is_away: bool = first.duration().is_none_or(|duration| waited < duration.0);
                waited += later.fault().delays_next().0;
                is_away && takes_node(later) && later.on() != first.on() && later.on() != Some(&same)
            })
        })
    }

    /// Whether the plan tests the cluster without a node, and not only the node's return.
    pub fn tests_absence(&self) -> bool {
        self.assertions.iter().any(|assertion| matches!(assertion, Assertion::Available(_)))
            || self
                .milestones
                .iter()
                .any(|milestone| matches!(milestone.when, When::NotReady | When::Evicted | When::Replaced))
    }

    /// Whether the pods of the lost node must survive the fault.
    pub fn needs_old_pods(&self) -> bool {
        self.milestones.iter().any(|milestone| milestone.when == When::StaleGone)
    }

    /// Replaces predictions that assume the boot time of a kind node.
    fn allow_for_boot(&mut self) {
        for milestone in &mut self.milestones {
            if milestone.since == Since::Undo && milestone.within == Some(Within::Predicted) {
                milestone.within = Some(Within::Span(REJOIN));
                self.observe = self.observe.max(Span(REJOIN.0 + self.stable.0));
            }
        }
    }

    /// Replaces `stopNode` and `pause` with the closest fault that a cluster with these capabilities supports.
    pub fn substitute_node_loss(&mut self, capabilities: &[Capability]) {
        let [can_stop, can_isolate] =
            [Capability::StopNode, Capability::PacketFilter].map(|needed| capabilities.contains(&needed));
        if can_stop && self.steps.iter().any(|step| matches!(step, Step::StopNode(_))) {
            self.allow_for_boot();
        }
        if !self.tests_absence() {
            return;
        }
        let needs_old_pods = self.needs_old_pods();
        for step in &mut self.steps {
            let (substitute, untested) = match step.clone() {
                Step::StopNode(StopNode { on, duration }) if !can_stop && can_isolate => (
                    Step::Isolate(Isolate { on, duration }),
                    "reboots, because the node agent only cuts a node off the network; a --driver can power it off",
                ),
                Step::Pause(PauseFault { on, duration }) if can_isolate => (
                    Step::Isolate(Isolate { on, duration }),
                    "frozen nodes; the node agent cuts them off the network instead",
                ),
                // With agents, the preview shows `isolate`, so the run must not power the node off.
                Step::Pause(PauseFault { on, duration })
                    if can_stop && !needs_old_pods && !capabilities.contains(&Capability::Signal) =>
                {
                    for milestone in
                        self.milestones.iter_mut().filter(|milestone| milestone.since == Since::Undo)
                    {
                        if let Some(Within::Span(budget)) = &mut milestone.within {
                            budget.0 += BOOT;
                        }
                    }
                    self.observe = Span(self.observe.0 + BOOT);
                    (
                        Step::StopNode(StopNode { on, duration }),
                        "frozen nodes; the driver powers them off instead, and they get 90 s more to return",
                    )
                }
                _ => continue,
            };
            *step = substitute;
            if self.untested.iter().all(|known| known != untested) {
                self.untested.push(untested.to_owned());
            }
        }
    }
}
