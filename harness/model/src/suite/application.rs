//! The Application file, which describes an application for use with any experiment.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Assertion, Metadata, SetupStep};
use crate::{cluster::objects::PodSelector, faults::ExerciseAction, streams::Streams};

/// An Application file, for `--app` and `recoup check`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApplicationFile {
    /// `recoup/v1`.
    pub api_version: String,
    /// `Application`.
    pub kind: String,
    /// The name of the application.
    pub metadata: Metadata,
    /// The application.
    pub spec: ApplicationSpec,
}

/// An application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApplicationSpec {
    /// The application's images and objects, for example `[{apply: {files: [deploy/]}}]`. They are installed
    /// before the first experiment and removed after the last.
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    pub setup: Vec<SetupStep>,
    /// Named streams that represent the application's users, for example `shop: {http: {service: shop/web}}`.
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    pub streams: Streams,
    /// Assertions on the streams that must hold in every experiment. The supported types are `gap`,
    /// `succeeds`, `slowdown`, `sameHolder` and `oldHolderStaysOut`.
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    pub assertions: Vec<Assertion>,
    /// For `recoup check`: actions that create, change and delete objects as a user would. On clusters that
    /// recoup created, the default is derived from the objects in the manifests that the application reacts
    /// to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exercise: Option<Vec<ExerciseAction>>,
    /// For `recoup check`: the application's pods, for example `[{namespace: shop, deployment: web}]`
    /// (default: the pods of its manifests).
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub pods: Vec<PodSelector>,
    /// For `recoup check`: the names of accepted findings. They are reported, but do not fail the check.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub accepted: Vec<String>,
}
