//! What the actions that install an application are about: charts, releases, and conditions to wait for.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Found;
use crate::cluster::objects::ObjectRef;

/// A Helm chart. Your own `helm` installs and uninstalls it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Helm {
    /// The chart: a path that begins with `.` or `/`, or a reference as `helm` takes it.
    pub chart: String,
    /// The release's name.
    pub release: String,
    /// The chart's version, for a reference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Files of values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// Single values, as in `{image.tag: dev}`. The record has only their keys.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
    /// Whether the chart's hooks run (default true).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hooks: Option<bool>,
}

impl Helm {
    /// Stands for a value of `set` in the files of a run.
    pub(crate) const HIDDEN: &str = "(hidden)";

    /// Replaces the values of `set`, which may be passwords.
    pub fn hide_values(&mut self) {
        self.set.values_mut().for_each(|value| Helm::HIDDEN.clone_into(value));
    }
}

/// A Helm release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Release {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl Release {
    /// The annotations with which Helm marks the release's objects, except for hooks.
    pub fn annotations(&self) -> [(&'static str, &str); 2] {
        [("meta.helm.sh/release-name", &self.name), ("meta.helm.sh/release-namespace", &self.namespace)]
    }

    /// True if the object has these annotations.
    pub fn owns(&self, object: &Value) -> bool {
        self.annotations().iter().all(|(key, value)| object["metadata"]["annotations"][key] == *value)
    }

    /// True if Helm takes this as the name of a release.
    pub fn is_name(name: &str) -> bool {
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let is_label = |part: &str| {
            part.starts_with(is_plain)
                && part.ends_with(is_plain)
                && part.chars().all(|c| is_plain(c) || c == '-')
        };
        name.len() <= 53 && name.split('.').all(is_label)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the release {}/{}", self.namespace, self.name)
    }
}

/// Which manifests of a chart are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ChartPart {
    /// What must exist before Helm can try the rest: the release's namespace, and the CRDs in `crds/`.
    Prerequisites,
    /// What its templates give on this cluster, with all hooks.
    Templates,
    /// What its release has, without hooks; nothing if there is no release.
    Installed,
}

/// A part of a chart, and what the cluster has of it.
#[derive(Clone, Debug, Default)]
pub struct Rendered {
    /// The manifests, each with its object.
    pub manifests: Vec<(Value, Found)>,
    /// A release of that name exists.
    pub has_release: bool,
    /// Why Helm would not install the chart.
    pub refusal: Option<String>,
}

/// An object to wait for. It need not exist yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Awaited {
    /// The object, as in `db/clusters.example.com/main`.
    pub object: ObjectRef,
    /// Its condition, as for `kubectl wait`: `Available`, or `Degraded=False` (default: the object is ready).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
}

impl Awaited {
    /// The type of the condition, and its status.
    pub fn condition(&self) -> Option<(&str, &str)> {
        self.condition.as_deref().map(|text| text.split_once('=').unwrap_or((text, "True")))
    }
}
