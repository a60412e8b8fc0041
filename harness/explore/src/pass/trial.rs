//! A trial of the complete pass: one change of a canary under one fault.

use std::collections::BTreeSet;

use recoup_model::{
    cluster::request::ApiRequest,
    faults::{RequestsStep, Step},
    result::{CheckTrial, ExplorationResult, TrialOutcome, TrialSet},
    state::canaries::NAMESPACES,
    time::Span,
    yaml::slug,
};
use serde_json::{Value, json};

use super::definition::{Component, SharedFault};
use crate::scenario::{InjectedFault, RESTART_WITHOUT_API, Scenario, ScenarioStep, canary_of};

/// The time between two changes in a suite. Most writes are sent by then, and are delayed for three times as long.
pub(super) const BETWEEN_CHANGES: Span = Span::seconds(4);

/// A fault that affects one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RequestFaultType {
    /// The request and its retries fail for a few seconds. Another event often hides a single error.
    Errors,
    Conflict,
    LostResponse,
    /// The write is delayed, and the user makes a second change meanwhile.
    Delay,
    Crash,
}

/// One occurrence of a type of request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LearnedRequest {
    pub request: ApiRequest,
    /// The names of the objects, if they are cluster-scoped.
    pub names: BTreeSet<String>,
    pub nth: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TrialFault {
    /// The trial learns the reference for its changes.
    None,
    Request(RequestFaultType, Box<LearnedRequest>),
    Shared(SharedFault),
}

#[derive(Clone)]
pub(super) struct Trial {
    pub component: &'static Component,
    /// One change, or two of the same canary.
    pub changes: Vec<String>,
    pub fault: TrialFault,
}

impl Trial {
    pub fn canary(&self) -> &str {
        canary_of(&self.changes[0])
    }

    pub fn fault_name(&self) -> &'static str {
        match self.fault {
            TrialFault::None => ExplorationResult::NO_FAULT,
            TrialFault::Request(RequestFaultType::Errors, _) => "errors",
            TrialFault::Request(RequestFaultType::Conflict, _) => "conflict",
            TrialFault::Request(RequestFaultType::LostResponse, _) => "lost-response",
            TrialFault::Request(RequestFaultType::Delay, _) => "delay",
            TrialFault::Request(RequestFaultType::Crash, _) => "crash-after-write",
            TrialFault::Shared(SharedFault::BrokenWatches) => "expired-watches",
            TrialFault::Shared(SharedFault::MissedRecreation) => "missed-recreation",
            TrialFault::Shared(SharedFault::Down) => "outage",
            TrialFault::Shared(SharedFault::RestartWithoutApi) => RESTART_WITHOUT_API,
        }
    }

    /// The faults that probably trigger the same bug have the same cause.
    pub fn cause(&self) -> String {
        match &self.fault {
            TrialFault::Request(RequestFaultType::Crash, _)
            | TrialFault::Shared(SharedFault::Down | SharedFault::RestartWithoutApi) => "restart".to_owned(),
            // Many delays open the same race between two changes.
            _ if self.changes.len() > 1 => {
                Vec::from_iter(self.changes.iter().filter_map(|change| change.rsplit('/').next()))
                    .join(" and ")
            }
            TrialFault::Request(_, learned) => {
                format!("error on {} {}", learned.request.resource, learned.request.subresource)
            }
            TrialFault::Shared(SharedFault::BrokenWatches | SharedFault::MissedRecreation) => {
                "relist".to_owned()
            }
            TrialFault::None => self.fault_name().to_owned(),
        }
    }

    /// The rule of a request fault.
    pub fn rule(&self) -> Option<RequestsStep> {
        let TrialFault::Request(fault_type, learned) = &self.fault else { return None };
        let LearnedRequest { request, names, nth } = &**learned;
        let mut rule: Value = match fault_type {
            RequestFaultType::Errors => json!({"answer": 500, "for": "8s"}),
            RequestFaultType::Conflict => json!({"answer": 409}),
            RequestFaultType::LostResponse => json!({"answer": "lost"}),
            RequestFaultType::Delay => json!({"delay": Span(BETWEEN_CHANGES.0 * 3)}),
            RequestFaultType::Crash => json!({"kill": "afterWrite"}),
        };
        rule["of"] = json!(self.component.name);
        rule["nth"] = json!((*nth > 1).then_some(nth));
        rule["within"] = json!("30s");
        rule["match"] =
            json!({"verb": request.verb, "resource": request.resource, "subresource": request.subresource});
        if NAMESPACES.contains(&request.namespace.as_str()) {
            rule["match"]["namespace"] = json!(request.namespace);
        } else {
            rule["match"]["name"] = json!(names);
        }
        serde_json::from_value(rule).ok()
    }

    /// The trial as a scenario, which runs alone and with real pods.
    pub fn scenario(&self) -> Scenario {
        let faults = match self.fault {
            TrialFault::Shared(fault) => self.component.steps(fault, "10s", &self.changes),
            _ => Vec::from_iter(self.rule().map(Step::Requests)),
        };
        let faults = faults.into_iter().map(|step| {
            ScenarioStep::Fault(InjectedFault {
                component: &self.component.name,
                name: self.fault_name(),
                step: step.into(),
            })
        });
        let changes = self.changes.iter().flat_map(|change| {
            [ScenarioStep::Change(vec![change.clone()]), ScenarioStep::Wait(BETWEEN_CHANGES)]
        });
        Scenario::new(vec![self.canary().to_owned()], faults.chain(changes).collect())
    }

    /// The entry in the result, before the trial has run.
    pub fn entry(&self) -> CheckTrial {
        let (request, place) = match &self.fault {
            TrialFault::Request(_, learned) => {
                (learned.request.kind(), format!(" at {} #{}", learned.request.kind(), learned.nth))
            }
            _ => Default::default(),
        };
        let fault = format!(
            "{} with {} {}{place}",
            self.changes.join(" and "),
            self.component.name,
            self.fault_name()
        );
        CheckTrial {
            id: format!("explore/{}", slug(&fault)),
            group: self.fault_name().to_owned(),
            fault,
            request,
            set: TrialSet::Required,
            outcome: TrialOutcome::NotTried,
            detail: String::new(),
        }
    }
}
