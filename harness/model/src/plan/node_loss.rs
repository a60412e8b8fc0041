//! Chooses how to take a node of an existing cluster away.

use std::time::Duration;

use super::Plan;
use crate::{
    action::Capability,
    faults::{Isolate, PauseFault, Step, StopNode},
    suite::{Assertion, Since, When, Within},
    time::Span,
};

/// The time that a node gets to boot, if a budget was written for a node that only resumes.
const BOOT: Duration = Duration::from_secs(90);

/// The budget of `failover` from power-on until a node works.
const REJOIN: Span = Span::seconds(150);

/// Whether a step removes its target nodes from the cluster for some time.
pub fn takes_node_away(step: &Step) -> bool {
    matches!(step, Step::StopNode(_) | Step::Pause(_) | Step::Isolate(_))
}

impl Plan {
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
