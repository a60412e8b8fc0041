//! A scenario, and its suite file.

use std::{collections::BTreeSet, time::Duration};

use recoup_model::{
    faults::{ChangeCanaries, Step, Wait},
    plan::{Plan, to_suite::suite_text},
    state::FinalState,
    time::Span,
    yaml::entry,
};
use serde_json::json;

/// The name of the fault that restarts a component while it cannot reach the API.
pub(crate) const RESTART_WITHOUT_API: &str = "restart-without-api";

/// Canaries, and a sequence of changes and faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    pub(crate) canaries: Vec<String>,
    pub(crate) steps: Vec<ScenarioStep>,
    /// What the same steps lead to without the faults. Only the scenario of a trial has it.
    pub(crate) final_state: FinalState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ScenarioStep {
    Fault(InjectedFault),
    /// Changes that run in parallel, each written as `CANARY/CHANGE`.
    Change(Vec<String>),
    Wait(Span),
}

/// A fault of the catalog, with values for its variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InjectedFault {
    pub component: &'static str,
    pub name: &'static str,
    pub step: Box<Step>,
}

/// The fields that all suite files of a search share.
#[derive(Clone, Debug)]
pub struct SuiteSettings {
    /// The profile of the cluster.
    pub profile: String,
    /// Whether the user's application is installed too. The application's assertions need a full baseline.
    pub has_app: bool,
}

impl ScenarioStep {
    pub fn is_fault(&self) -> bool {
        matches!(self, ScenarioStep::Fault(_))
    }

    pub fn to_step(&self) -> Step {
        match self {
            ScenarioStep::Fault(fault) => (*fault.step).clone(),
            ScenarioStep::Change(changes) => Step::Change(ChangeCanaries(changes.clone())),
            ScenarioStep::Wait(span) => Step::Wait(Wait(*span)),
        }
    }
}

/// Returns the `CANARY` part of `CANARY/CHANGE`.
pub(crate) fn canary_of(change: &str) -> &str {
    change.split('/').next().unwrap_or_default()
}

/// The name of a combination of a component, a fault and a change, which is the unit of coverage.
pub(crate) fn combination(component: &str, fault: &str, change: &str) -> String {
    format!("{component} {fault} {change}")
}

impl Scenario {
    /// Creates a normalized scenario: drops changes to canaries that are not installed, merges adjacent
    /// waits, and drops leading and trailing waits.
    pub(crate) fn new(canaries: Vec<String>, mut steps: Vec<ScenarioStep>) -> Scenario {
        steps.retain_mut(|step| {
            let ScenarioStep::Change(changes) = step else { return true };
            changes.retain(|change| canaries.iter().any(|canary| canary == canary_of(change)));
            !changes.is_empty()
        });
        steps.dedup_by(|later, earlier| {
            let (ScenarioStep::Wait(later), ScenarioStep::Wait(earlier)) = (later, earlier) else {
                return false;
            };
            earlier.0 += later.0;
            true
        });
        steps.pop_if(|step| matches!(step, ScenarioStep::Wait(_)));
        match steps.first() {
            Some(ScenarioStep::Wait(_)) => drop(steps.remove(0)),
            Some(_) => {}
            // A fault-free run without changes only watches the canaries.
            None => steps.push(ScenarioStep::Wait(Span::seconds(10))),
        }
        Scenario { canaries, steps, final_state: FinalState::new() }
    }

    pub(crate) fn faults(&self) -> impl Iterator<Item = &InjectedFault> {
        self.steps
            .iter()
            .filter_map(|step| if let ScenarioStep::Fault(fault) = step { Some(fault) } else { None })
    }

    pub(crate) fn changes(&self) -> impl Iterator<Item = &String> {
        self.steps
            .iter()
            .flat_map(|step| if let ScenarioStep::Change(changes) = step { &changes[..] } else { &[] })
    }

    pub(crate) fn components(&self) -> BTreeSet<&'static str> {
        self.faults().map(|fault| fault.component).collect()
    }

    /// The combinations that the scenario covers.
    pub(crate) fn combinations(&self) -> impl Iterator<Item = String> {
        self.faults()
            .flat_map(|fault| self.changes().map(|change| combination(fault.component, fault.name, change)))
    }

    pub(crate) fn with_canaries(&self, keep: impl Fn(&String) -> bool) -> Scenario {
        Scenario::new(self.canaries.iter().filter(|name| keep(name)).cloned().collect(), self.steps.clone())
    }

    pub(crate) fn with_steps(&self, keep: impl Fn(usize, &ScenarioStep) -> bool) -> Scenario {
        let steps = self.steps.iter().enumerate().filter(|(index, step)| keep(*index, step));
        Scenario::new(self.canaries.clone(), steps.map(|(_, step)| step.clone()).collect())
    }

    /// The scenario of the fault-free run.
    pub(crate) fn without_faults(&self) -> Scenario {
        Scenario { final_state: self.final_state.clone(), ..self.with_steps(|_, step| !step.is_fault()) }
    }

    pub(crate) fn without_change(&self, change: &str) -> Scenario {
        let mut steps = self.steps.clone();
        for step in &mut steps {
            if let ScenarioStep::Change(changes) = step {
                changes.retain(|other| other != change);
            }
        }
        Scenario::new(self.canaries.clone(), steps)
    }

    /// Each step as it is written in a suite.
    pub(crate) fn step_lines(&self) -> Vec<String> {
        self.steps.iter().map(|step| entry(&json!(step.to_step()))).collect()
    }

    /// The faults in a few words, for example `kubelet restart, then containerd restart`.
    pub fn title(&self) -> String {
        let mut faults: Vec<String> =
            self.faults().map(|fault| format!("{} {}", fault.component, fault.name)).collect();
        // One fault of a trial may take several steps.
        faults.dedup_by(|later, earlier| later == earlier && later.ends_with(RESTART_WITHOUT_API));
        if faults.is_empty() { "no fault".to_owned() } else { faults.join(", then ") }
    }

    /// The suite file. The search runs exactly this text, so a replay is the same experiment.
    pub fn suite(&self, id: &str, settings: &SuiteSettings) -> String {
        let mut plan = Plan {
            id: id.to_owned(),
            hypothesis: "No object violates a rule during or after these steps.".to_owned(),
            profile: settings.profile.clone(),
            baseline: Span::seconds(if settings.has_app { 10 } else { 2 }),
            stable: Span::seconds(3),
            observe: Span::seconds(60),
            steps: self.steps.iter().map(ScenarioStep::to_step).collect(),
            ..Plan::default()
        };
        plan.state.canaries.clone_from(&self.canaries);
        plan.state.final_state.clone_from(&self.final_state);
        plan.probes.metrics.enabled = Some(false);
        plan.probes.new_connections.enabled = Some(false);
        plan.probes.workload.period = Some(Span(Duration::from_millis(60)));
        suite_text(&plan)
    }
}
