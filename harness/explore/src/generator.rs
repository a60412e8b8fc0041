//! Generates scenarios. The sequence depends only on the seed and the focus, so shards can split it without
//! coordination.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand::{
    RngExt as _, SeedableRng as _,
    rngs::StdRng,
    seq::{IndexedRandom as _, SliceRandom as _},
};
use recoup_model::{
    faults::Step,
    state::canaries::{self, NAMESPACES, Operation},
    time::Span,
};
use serde_json::{Value, json};

use crate::{
    catalog::{FaultTemplate, Write, catalog, default_weight},
    scenario::{InjectedFault, Scenario, ScenarioStep, canary_of, combination},
};

/// The number of canaries per scenario. More canaries test more per fault, but each takes about a second to
/// install.
const CANARIES: usize = 5;
const SECOND_FAULT_PROBABILITY: f64 = 0.3;
/// A restarted process runs again within this time, so that a second signal finds it.
const RESTART_TIME: Duration = Duration::from_secs(3);

/// When a change is made, relative to the first fault.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timing {
    Before,
    During,
    InRecovery,
}

/// The timings of the changes of one canary, with their weights. An unchanged canary shows damage to idle workloads.
const TIMINGS: [(&[Timing], u32); 6] = [
    (&[], 3),
    (&[Timing::Before], 2),
    (&[Timing::During], 7),
    (&[Timing::InRecovery], 1),
    (&[Timing::Before, Timing::During], 1),
    (&[Timing::During, Timing::InRecovery], 1),
];

/// An endless sequence of scenarios.
pub(crate) struct Generator {
    rng: StdRng,
    components: Vec<&'static str>,
    /// How often each combination has been generated.
    combinations: BTreeMap<String, u32>,
    /// How often each component and fault has been the first fault of a scenario.
    faults: BTreeMap<(&'static str, &'static str), u32>,
}

/// The changes of a canary, each as `CANARY/CHANGE`.
pub(crate) fn changes_of(canary: &str) -> Vec<String> {
    canaries::all()[canary].changes.keys().map(|change| format!("{canary}/{change}")).collect()
}

fn needs_node_access(change: &str) -> bool {
    canaries::change(change).is_some_and(|operations| operations.iter().any(Operation::needs_node_access))
}

impl Generator {
    /// An empty focus selects all components.
    pub fn new(seed: u64, focus: &[String]) -> Generator {
        let components = catalog().components.keys().filter(|name| focus.is_empty() || focus.contains(name));
        Generator {
            rng: StdRng::seed_from_u64(seed),
            components: components.map(String::as_str).collect(),
            combinations: BTreeMap::new(),
            faults: BTreeMap::new(),
        }
    }

    /// Returns all combinations of component, fault and change that the generator can cover.
    pub fn possible_combinations(&self) -> BTreeSet<String> {
        let mut all: BTreeSet<String> = BTreeSet::new();
        for component in &self.components {
            for change in catalog().components[*component].canaries.iter().flat_map(|name| changes_of(name)) {
                all.extend(
                    catalog()
                        .faults_of(component)
                        .iter()
                        .map(|fault| combination(component, &fault.name, &change)),
                );
            }
        }
        all
    }

    /// Chooses the first fault by weight, preferring faults that are under-represented so far.
    fn first_fault(&mut self) -> Option<(&'static str, &'static FaultTemplate)> {
        let generated = f64::from(self.faults.values().sum::<u32>());
        let all_components: u32 = self.components.iter().map(|name| catalog().components[*name].weight).sum();
        let mut candidates: Vec<(&'static str, &'static FaultTemplate, f64)> = Vec::new();
        for &component in &self.components {
            let faults = catalog().faults_of(component);
            let all_faults: u32 = faults.iter().map(|fault| fault.weight).sum();
            for fault in faults {
                let share = f64::from(catalog().components[component].weight * fault.weight)
                    / f64::from(all_components * all_faults);
                let uses =
                    f64::from(self.faults.get(&(component, &*fault.name)).copied().unwrap_or_default());
                candidates.push((component, fault, (share * (generated + 1.0) - uses).max(0.0).powi(2)));
            }
        }
        let (component, fault, _) =
            *candidates.choose_weighted(&mut self.rng, |(.., weight)| *weight).ok()?;
        *self.faults.entry((component, &fault.name)).or_default() += 1;
        Some((component, fault))
    }

    fn second_fault(&mut self, first: &InjectedFault) -> Option<InjectedFault> {
        let component = catalog().components[first.component].followed_by.choose(&mut self.rng)?;
        // After these faults, the component returns at an unknown time, so a signal would often find no process.
        let may_be_down = match &*first.step {
            Step::Requests(rule) => rule.kill.is_some(),
            step => matches!(step, Step::StaticPod(_) | Step::ContainerDown(_)),
        };
        if (may_be_down && component == first.component) || !self.rng.random_bool(SECOND_FAULT_PROBABILITY) {
            return None;
        }
        let mut faults = catalog().faults_of(component);
        faults.retain(|fault| fault.may_follow);
        let fault = *faults.choose(&mut self.rng)?;
        self.instantiate(component, fault, None)
    }

    /// Substitutes a value for each variable in a fault template.
    fn instantiate(
        &mut self,
        component: &'static str,
        fault: &'static FaultTemplate,
        write: Option<&Write>,
    ) -> Option<InjectedFault> {
        let mut matching = write.map(|write| write.matching.clone()).unwrap_or_default();
        matching["namespace"] = json!(NAMESPACES[0]);
        let mut values: Vec<(&str, Value)> = vec![
            ("$COMPONENT", json!(component)),
            ("$TARGET", catalog().components[component].target.clone()),
            ("$WRITE", matching),
        ];
        for (name, choices) in &catalog().variables {
            values.push((name, choices.choose(&mut self.rng)?.clone()));
        }
        let text = values.iter().fold(fault.step.to_string(), |text, (name, value)| {
            text.replace(&format!("\"{name}\""), &value.to_string())
        });
        Some(InjectedFault { component, name: &fault.name, step: serde_json::from_str(&text).ok()? })
    }

    /// One of the changes that have been combined least often with a fault.
    fn least_covered(&mut self, fault: &InjectedFault, mut changes: Vec<String>) -> Option<String> {
        changes.shuffle(&mut self.rng);
        changes
            .into_iter()
            .min_by_key(|change| self.combinations.get(&combination(fault.component, fault.name, change)))
    }

    /// Chooses up to two changes of a canary.
    fn plan_changes(&mut self, canary: &str, fault: &InjectedFault) -> Vec<(Timing, String)> {
        let timings = TIMINGS
            .choose_weighted(&mut self.rng, |(_, weight)| *weight)
            .map_or(&[][..], |(timings, _)| timings);
        let is_node_down = fault.step.has(recoup_model::faults::Effect::halts_node);
        let mut planned: Vec<(Timing, String)> = Vec::new();
        for &timing in timings {
            let mut candidates = changes_of(canary);
            candidates.retain(|change| {
                planned.iter().all(|(_, earlier)| earlier != change && catalog().chainable.contains(earlier))
                    && !(is_node_down && timing > Timing::Before && needs_node_access(change))
            });
            planned.extend(self.least_covered(fault, candidates).map(|change| (timing, change)));
        }
        planned
    }

    fn wait(&mut self, at_least: Duration) -> ScenarioStep {
        ScenarioStep::Wait(Span(at_least + Duration::from_millis(500) * self.rng.random_range(1..=4)))
    }
}

impl Iterator for Generator {
    type Item = Scenario;

    fn next(&mut self) -> Option<Scenario> {
        let (name, template) = self.first_fault()?;
        let component = &catalog().components[name];
        let write =
            component.writes.choose(&mut self.rng).filter(|_| template.step.to_string().contains("$WRITE"));
        let first = self.instantiate(name, template, write)?;
        let second = self.second_fault(&first);

        let trigger = write.and_then(|write| self.least_covered(&first, write.after.clone()));
        let mut canaries: Vec<String> = trigger.iter().map(|change| canary_of(change).to_owned()).collect();
        let mut changes: Vec<(Timing, String)> =
            trigger.into_iter().map(|change| (Timing::During, change)).collect();
        let free: Vec<&String> =
            component.canaries.iter().filter(|name| catalog().free_canaries.contains(name)).collect();
        while canaries.len() < (CANARIES + free.len()).min(component.canaries.len()) {
            let weight = |canary: &String| {
                catalog().canary_weights.get(canary).copied().unwrap_or_else(default_weight)
            };
            let missing = free.iter().copied().find(|name| !canaries.contains(name));
            let canary =
                missing.or_else(|| component.canaries.choose_weighted(&mut self.rng, weight).ok())?;
            if !canaries.contains(canary) {
                changes.extend(self.plan_changes(canary, &first));
                canaries.push(canary.clone());
            }
        }
        canaries.sort();

        let at = |timing: Timing| {
            ScenarioStep::Change(
                changes.iter().filter(|(own, _)| *own == timing).map(|(_, change)| change.clone()).collect(),
            )
        };
        let until_recovery = first.step.duration().map_or(RESTART_TIME, |duration| duration.0);
        let mut steps = vec![
            at(Timing::Before),
            self.wait(Duration::ZERO),
            ScenarioStep::Fault(first),
            at(Timing::During),
            self.wait(until_recovery),
            at(Timing::InRecovery),
        ];
        steps.extend(second.map(ScenarioStep::Fault));
        let scenario = Scenario::new(canaries, steps);
        scenario.combinations().for_each(|name| *self.combinations.entry(name).or_default() += 1);
        Some(scenario)
    }
}
