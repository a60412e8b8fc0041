//! Types for installing an application: Helm charts, releases, and conditions to wait for.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Found;
use crate::cluster::objects::ObjectRef;

/// A Helm chart. recoup installs and uninstalls it with your `helm` binary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Helm {
    /// A path that begins with `.` or `/`, for example `./charts/shop`, or a chart reference such as
    /// `oci://registry.example.com/shop`.
    pub chart: String,
    /// The release's name.
    pub release: String,
    /// The chart version, for example `1.2.3`. Applies only to a chart reference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Values files, for example `[values-test.yaml]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// Individual values, for example `{image.tag: dev}`. recoup records the keys, but not the values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
    /// Whether the chart's hooks run (default true).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hooks: Option<bool>,
}

impl Helm {
    /// The placeholder for a `set` value in the files of a run.
    pub(crate) const HIDDEN: &str = "(hidden)";

    /// Replaces those values of `set` for whose key and value `is_secret` holds.
    pub fn hide_values(&mut self, is_secret: impl Fn(&str, &str) -> bool) {
        self.set
            .iter_mut()
            .filter(|(key, value)| is_secret(key, value))
            .for_each(|(_, value)| Helm::HIDDEN.clone_into(value));
    }
}

/// A Helm release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Release {
    /// The namespace of the release.
    pub namespace: String,
    /// The name of the release.
    pub name: String,
}

impl Release {
    /// The annotations with which Helm marks the release's objects, except for hooks.
    pub fn annotations(&self) -> [(&'static str, &str); 2] {
        [("meta.helm.sh/release-name", &self.name), ("meta.helm.sh/release-namespace", &self.namespace)]
    }

    /// Whether the object has this release's annotations.
    pub fn owns(&self, object: &Value) -> bool {
        self.annotations().iter().all(|(key, value)| object["metadata"]["annotations"][key] == *value)
    }

    /// Whether `name` is a valid release name. For the length limit, see
    /// <https://helm.sh/docs/chart_template_guide/getting_started/>.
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
    /// The release's namespace and the CRDs in `crds/`, which must exist before Helm can dry-run the chart.
    Prerequisites,
    /// The templates as rendered for this cluster, including all hooks.
    Templates,
    /// The manifests of the installed release, without hooks. Empty if the release does not exist.
    Installed,
}

/// The rendered manifests of a [`ChartPart`], and their current state in the cluster.
#[derive(Clone, Debug, Default)]
pub struct Rendered {
    /// Each manifest with the lookup result of its object.
    pub manifests: Vec<(Value, Found)>,
    /// Whether the release already exists.
    pub has_release: bool,
    /// Helm's error message, if it rejected the chart.
    pub refusal: Option<String>,
}

/// An object to wait for. It need not exist yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Awaited {
    /// The object, for example `db/clusters.example.com/main`.
    pub object: ObjectRef,
    /// The condition to wait for, in the syntax of `kubectl wait`, for example `Available` or
    /// `Degraded=False` (default: wait until the object is ready).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
}

impl Awaited {
    /// The type of the condition, and its status.
    pub fn condition(&self) -> Option<(&str, &str)> {
        self.condition.as_deref().map(|text| text.split_once('=').unwrap_or((text, "True")))
    }
}
