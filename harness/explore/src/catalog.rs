//! The components, faults and writes from which scenarios are built. catalog.yaml defines them.

use std::{collections::BTreeMap, sync::LazyLock};

use recoup_model::yaml;
use serde::Deserialize;
use serde_json::Value;

pub(crate) const SOURCE: &str = include_str!("../catalog.yaml");

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Catalog {
    pub components: BTreeMap<String, Component>,
    pub canary_weights: BTreeMap<String, u32>,
    /// The canaries that do not count towards the size of a scenario.
    pub free_canaries: Vec<String>,
    /// The changes after which their canary may be changed again.
    pub chainable: Vec<String>,
    /// The possible values of each variable.
    pub variables: BTreeMap<String, Vec<Value>>,
    pub faults: Vec<FaultTemplate>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Component {
    /// The relative frequency of scenarios that start with a fault in this component.
    pub weight: u32,
    /// The value of `on` in the component's fault steps.
    pub target: Value,
    /// The canaries that depend on the component.
    pub canaries: Vec<String>,
    /// The components that a second fault may target while this component recovers.
    pub followed_by: Vec<String>,
    #[serde(default)]
    pub writes: Vec<Write>,
}

/// A write that a component sends to the API server.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Write {
    #[serde(rename = "match")]
    pub matching: Value,
    /// The canary changes that trigger the write.
    pub after: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct FaultTemplate {
    pub name: String,
    pub components: Vec<String>,
    #[serde(default = "default_weight")]
    pub weight: u32,
    /// Whether this fault may be the second fault of a scenario.
    #[serde(default)]
    pub may_follow: bool,
    /// A step of a suite, with variables.
    pub step: Value,
}

pub(crate) fn default_weight() -> u32 {
    10
}

impl Catalog {
    pub fn faults_of(&self, component: &str) -> Vec<&FaultTemplate> {
        self.faults.iter().filter(|fault| fault.components.iter().any(|name| name == component)).collect()
    }
}

/// The catalog. A test validates the file.
pub(crate) fn catalog() -> &'static Catalog {
    static CATALOG: LazyLock<Catalog> =
        LazyLock::new(|| yaml::parse("catalog.yaml", SOURCE).unwrap_or_default());
    &CATALOG
}

/// The components on which a search can focus.
pub fn component_names() -> Vec<&'static str> {
    catalog().components.keys().map(String::as_str).collect()
}
