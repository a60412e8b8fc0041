//! What the complete pass tests. pass.yaml defines it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use recoup_model::{
    faults::Step,
    history::Resource,
    state::canaries::{self, Operation},
    yaml,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{catalog::catalog, generator::changes_of};

pub(super) const SOURCE: &str = include_str!("../../pass.yaml");

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Definition {
    /// The components, in the order in which they are tested.
    pub components: Vec<Component>,
    /// For a change, the changes of the same canary that a user may make while a write is delayed.
    pub second_changes: BTreeMap<String, Vec<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Component {
    pub name: String,
    /// Whether the engine simulates the pods.
    #[serde(default)]
    pub simulates_pods: bool,
    /// Single changes, or canaries with all their changes.
    changes: Vec<String>,
    /// The step that keeps the component down, without `for`.
    down: Value,
}

/// A fault that affects all objects of a component, so that many trials share one occurrence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SharedFault {
    BrokenWatches,
    /// Only the watches of recreated objects break, because the relist of another resource may repair the damage.
    MissedRecreation,
    Down,
    RestartWithoutApi,
}

impl Component {
    /// Each change as `CANARY/CHANGE`.
    pub fn changes(&self) -> Vec<String> {
        let expand = |name: &String| {
            if canaries::all().contains_key(name) { changes_of(name) } else { vec![name.clone()] }
        };
        self.changes.iter().flat_map(expand).collect()
    }

    /// The step that kills the component.
    pub fn kill(&self) -> Vec<Step> {
        steps(
            json!([{"signal": {"process": self.name, "on": catalog().components[&self.name].target, "signal": "KILL"}}]),
        )
    }

    /// The steps of a fault that lasts for `duration`, during which the `changes` are made.
    pub fn steps(&self, fault: SharedFault, duration: &str, changes: &[String]) -> Vec<Step> {
        let mut rule = json!({"of": self.name, "for": duration});
        if !self.simulates_pods {
            rule["on"] = json!("worker");
        }
        match fault {
            SharedFault::BrokenWatches => {
                rule["watches"] = json!("expired");
                steps(json!([{"requests": rule}]))
            }
            SharedFault::MissedRecreation => {
                rule["watches"] = json!("expired");
                rule["match"] = json!({"resource": recreated_resources(changes)});
                steps(json!([{"requests": rule}]))
            }
            SharedFault::Down => {
                let mut step = self.down.clone();
                step.as_object_mut()
                    .into_iter()
                    .flat_map(|fields| fields.values_mut())
                    .for_each(|settings| settings["for"] = json!(duration));
                steps(json!([step]))
            }
            SharedFault::RestartWithoutApi => {
                rule["answer"] = json!(503);
                [steps(json!([{"requests": rule}])), self.kill()].concat()
            }
        }
    }
}

/// The plural names of the resources whose objects the changes delete and create again.
pub(super) fn recreated_resources(changes: &[String]) -> BTreeSet<&'static str> {
    let operations = Vec::from_iter(changes.iter().filter_map(|name| canaries::change(name)).flatten());
    let is_recreated = |kind: &str| {
        operations
            .iter()
            .any(|operation| matches!(operation, Operation::Recreate(manifest) if manifest["kind"] == kind))
    };
    Resource::ALL
        .iter()
        .map(|resource| resource.names())
        .filter(|(_, kind, _)| is_recreated(kind))
        .map(|(.., plural)| plural)
        .collect()
}

/// Parses generated steps. A test validates them.
fn steps(list: Value) -> Vec<Step> {
    serde_json::from_value(list).unwrap_or_default()
}

/// The definition. A test validates the file.
pub(super) fn definition() -> &'static Definition {
    static DEFINITION: LazyLock<Definition> =
        LazyLock::new(|| yaml::parse("pass.yaml", SOURCE).unwrap_or_default());
    &DEFINITION
}
