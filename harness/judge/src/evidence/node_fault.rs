//! Lists each fault per target node, and defines the evidence that a fault took effect.

use std::time::Duration;

use recoup_model::{faults::Step, time::Offset};

use crate::analysis::timeline::Timeline;

/// A check of the record for an effect of a fault.
#[derive(Clone, Debug)]
pub(crate) struct Evidence {
    pub(crate) step: u32,
    pub(crate) check: String,
    /// Whether the record shows the effect.
    pub(crate) held: bool,
    pub(crate) seen: String,
}

/// How long requests may still succeed after an injection. A request may be in flight, and on a busy host the
/// next request may succeed too.
pub(crate) const IN_FLIGHT_GRACE: Duration = Duration::from_secs(2);

/// A fault on one of its target nodes.
#[derive(Clone, Copy)]
pub(crate) struct NodeFault<'t> {
    /// The step's number.
    pub(crate) number: u32,
    pub(crate) step: &'t Step,
    pub(crate) node: &'t String,
    /// When the targets were chosen.
    pub(crate) chosen: Offset,
    /// When the injection began.
    pub(crate) began: Offset,
    /// When the injection was done.
    pub(crate) since: Offset,
    /// When the undo began, if there was one.
    pub(crate) until: Option<Offset>,
}

impl NodeFault<'_> {
    /// How long the fault was active: its `for` value, or less if a test or a milestone ended the fault
    /// early.
    pub(crate) fn hold(&self) -> Option<Duration> {
        let planned = self.step.duration()?.0;
        Some(self.until.map_or(planned, |until| until.since(self.since).min(planned)))
    }
}

/// Every fault on every node that it was injected into.
pub(crate) fn node_faults(timeline: &Timeline) -> impl Iterator<Item = NodeFault<'_>> {
    let started = timeline.faults().filter_map(|(number, step, trace)| Some((number, step, trace?)));
    started.flat_map(|(number, step, trace)| {
        trace.targets.iter().filter_map(move |node| {
            let injected = trace.injected.iter().filter(|injection| injection.node == *node);
            let began = injected.clone().next()?.began;
            let since = injected.map(|injection| injection.ended).max()?;
            let undone = trace.undone.iter().filter(|(other, ..)| other == node);
            let until = undone.map(|(_, began, _)| *began).min();
            Some(NodeFault { number, step, node, chosen: trace.started, began, since, until })
        })
    })
}
