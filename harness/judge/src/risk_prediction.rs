//! Decides whether a risk predicts an outage: its event must have happened, it must name the function, and the
//! outage must fit it in node, time and error.

use std::time::Duration;

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        observation::holder_node,
        risk::{Risk, RiskTrigger},
    },
    faults::Effect,
    result::coverage::OutagePhase,
    suite::Assertion,
    time::{Offset, Span},
};

use crate::analysis::{
    states::{lease_holders, leases},
    timeline::Timeline,
};

/// A failure that the loss of a node causes by itself begins within this time, in which the node becomes NotReady.
const ONSET: Duration = Duration::from_secs(60);

/// The outage of one stream of a function.
#[derive(Clone)]
pub(crate) struct StreamOutage {
    pub function: ClusterFunction,
    pub phase: OutagePhase,
    /// The node for which the stream tests the function.
    pub node: Option<String>,
    /// The add-on, aggregated API or webhook that the stream tests.
    pub object: Option<String>,
    /// The start of the phase, from which the duration counts.
    pub from: Offset,
    pub duration: Span,
    pub recovered: bool,
    /// When the first and the last failed attempt were sent. `None` if no stream has shown the outage.
    pub failing: Option<(Offset, Offset)>,
    /// The webhooks and aggregated APIs that the stream's error names, unless the stream tests one itself.
    pub blamed: Vec<String>,
    /// Whether the assertion only reports the outage of a minor risk.
    pub is_advisory: bool,
}

impl StreamOutage {
    /// An outage that lasts for the entire phase, and that something other than a stream has shown.
    pub fn throughout(
        function: ClusterFunction,
        phase: OutagePhase,
        from: Offset,
        to: Offset,
    ) -> StreamOutage {
        StreamOutage {
            function,
            phase,
            node: None,
            object: None,
            from,
            duration: Span(to.since(from)),
            recovered: false,
            failing: None,
            blamed: Vec::new(),
            is_advisory: false,
        }
    }
}

/// The tested webhooks and aggregated APIs that an error of an API server or of a controller names.
pub(crate) fn named_in(timeline: &Timeline, error: &str) -> Vec<String> {
    let mention = |object: &str| {
        Some(match object.split_once(' ')? {
            ("Webhook", name) => format!("webhook \"{name}\""),
            ("APIService", name) => {
                name.split_once('.').map(|(version, group)| format!("{group}/{version}"))?
            }
            ("ConversionWebhook", name) => {
                name.split_once('/').map(|(namespace, service)| format!("//{service}.{namespace}.svc"))?
            }
            _ => return None,
        })
    };
    let objects = timeline.plan.discovery.offerings.iter().map(|(_, object)| object);
    objects.filter(|object| mention(object).is_some_and(|words| error.contains(&words))).cloned().collect()
}

/// The nodes on which the experiment has caused the risk's event.
pub(crate) fn triggered_on<'r>(risk: &'r Risk, timeline: &Timeline) -> Vec<&'r String> {
    let ends = |effect: &Effect, component: &str| {
        matches!(effect, Effect::Ends { .. } | Effect::StaysDown { .. }) && effect.hits(component)
    };
    let triggers = |effect: &Effect| match &risk.trigger {
        RiskTrigger::NodeLoss(_) | RiskTrigger::ZoneLoss | RiskTrigger::Forecast(_) => effect.takes_node(),
        RiskTrigger::ApiServerLoss(_) => effect.hits("kube-apiserver") || effect.hits("etcd"),
        RiskTrigger::EtcdMemberLoss => effect.hits("etcd") && !effect.takes_node(),
        RiskTrigger::Boot => *effect == Effect::NodeStops,
        RiskTrigger::Restart(component) => *effect == Effect::NodeStops || ends(effect, component),
        RiskTrigger::Crash(component) => ends(effect, component),
        RiskTrigger::Takeover(_) | RiskTrigger::Drain | RiskTrigger::Unknown => false,
    };
    // Nothing is required while a step with `afterStep` is in effect, so it tests the node's return but not its loss.
    let is_too_brief = |number: u32| {
        let mut assertions = timeline.plan.assertions.iter().filter_map(Assertion::availability);
        applies_in(risk, OutagePhase::DuringFault)
            && assertions.any(|settings| settings.after_step == Some(number))
    };
    let is_triggered = |node: &&String| match (&risk.trigger, timeline.fault()) {
        (RiskTrigger::Takeover(component), Some(fault)) => {
            let mut holders = leases(timeline)
                .filter(|(name, _)| name == component)
                .flat_map(|(_, series)| lease_holders(series));
            holders.any(|(sent, _, holder)| sent > fault.at && holder_node(holder) == *node)
        }
        _ => timeline.faults().any(|(number, step, trace)| {
            trace.is_some_and(|trace| trace.targets.contains(node))
                && step.has(triggers)
                && !is_too_brief(number)
        }),
    };
    let nodes: Vec<&String> = risk.nodes.iter().filter(is_triggered).collect();
    if risk.trigger == RiskTrigger::ZoneLoss && nodes.len() < risk.nodes.len() { Vec::new() } else { nodes }
}

/// Whether the risk's event can break a function in this phase.
pub(crate) fn applies_in(risk: &Risk, phase: OutagePhase) -> bool {
    match risk.trigger {
        RiskTrigger::Takeover(_) => true,
        RiskTrigger::Boot | RiskTrigger::Restart(_) | RiskTrigger::Crash(_) => {
            phase != OutagePhase::DuringFault
        }
        _ => phase != OutagePhase::AfterUndo,
    }
}

/// Whether the risk, whose event has happened on `nodes`, predicts the outage.
pub(crate) fn predicts(risk: &Risk, nodes: &[&String], outage: &StreamOutage) -> bool {
    let is_listed: bool = risk.predicted().contains(&outage.function)
        && outage
            .object
            .as_ref()
            .is_none_or(|object| risk.affects.is_empty() || risk.affects.contains(object));
    let is_there: Option<bool> = outage.node.as_ref().map(|node| nodes.contains(&node));
    let is_predicted: bool = match &risk.trigger {
        // A control plane component serves all nodes.
        RiskTrigger::Restart(component) if component.starts_with("kube-") || component == "etcd" => {
            is_listed && (outage.function != ClusterFunction::Rejoin || is_there != Some(false))
        }
        // A node that starts with a wrong setting may fail in any way, but other nodes do not.
        RiskTrigger::Boot | RiskTrigger::Restart(_) | RiskTrigger::Crash(_) if risk.affects.is_empty() => {
            is_there.unwrap_or(is_listed || risk.predicted().is_empty())
        }
        _ => is_listed,
    };
    let fits_error: bool =
        outage.blamed.is_empty() || outage.blamed.iter().any(|object| risk.affects.contains(object));
    let is_of_loss: bool = matches!(risk.trigger, RiskTrigger::NodeLoss(_) | RiskTrigger::ApiServerLoss(_));
    let fits_time: bool =
        !is_of_loss || outage.failing.is_none_or(|(first, _)| first <= outage.from.plus(ONSET));
    is_predicted && fits_error && fits_time && !nodes.is_empty() && applies_in(risk, outage.phase)
}

/// Whether the outage, if the risk predicts it, is only reported.
pub(crate) fn tolerates(timeline: &Timeline, risk: &Risk, outage: &StreamOutage) -> bool {
    risk.accepted.is_some() || risk.minor && outage.is_advisory && !timeline.plan.state.strict
}

/// The risk that predicts the outage and [tolerates] it.
pub(crate) fn accepting<'t>(timeline: &'t Timeline, outage: &StreamOutage) -> Option<&'t Risk> {
    let mut tolerant = timeline.plan.risks.iter().filter(|risk| tolerates(timeline, risk, outage));
    tolerant.find(|risk| predicts(risk, &triggered_on(risk, timeline), outage))
}

/// Whether the user has accepted that a workload depends on a node that the experiment has taken away.
pub(crate) fn is_accepted(timeline: &Timeline, workload: &str) -> bool {
    let mut own = timeline.plan.risks.iter().filter(|risk| risk.follows_pods() && risk.object == workload);
    own.any(|risk| risk.accepted.is_some() && !triggered_on(risk, timeline).is_empty())
}

/// The forecast for a workload, if the experiment has taken one of its nodes away.
pub(crate) fn forecast_for<'t>(timeline: &'t Timeline, workload: &str) -> Option<&'t Risk> {
    let mut own = timeline.plan.risks.iter().filter(|risk| risk.is_forecast() && risk.object == workload);
    own.find(|risk| !triggered_on(risk, timeline).is_empty())
}
