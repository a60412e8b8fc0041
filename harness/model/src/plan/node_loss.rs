//! Chooses how to take a node of an existing cluster away.

use std::time::Duration;

use super::Plan;
use crate::{
    action::Capability,
    faults::{Isolate, PauseFault, Step, StopNode},
    suite::{Assertion, Since, When, Within},
    time::Span,
};

/// The start of a note about something that an experiment omitted.
pub const UNTESTED_PREFIX: &str = "not tested on this cluster: ";
/// The time that a node gets to boot, if a budget was written for a node that only resumes.
const BOOT: Duration = Duration::from_secs(90);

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

    /// Replaces `stopNode` and `pause` with the closest fault that a cluster with these capabilities supports.
    pub fn substitute_node_loss(&mut self, capabilities: &[Capability]) {
        let [can_stop, can_isolate] =
            [Capability::StopNode, Capability::PacketFilter].map(|needed| capabilities.contains(&needed));
        if !self.tests_absence() {
            return;
        }
        let needs_old_pods = self.milestones.iter().any(|milestone| milestone.when == When::StaleGone);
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
                Step::Pause(PauseFault { on, duration }) if can_stop && !needs_old_pods => {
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
            self.untested.push(untested.to_owned());
        }
    }
}
