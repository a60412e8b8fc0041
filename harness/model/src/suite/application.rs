//! The file that describes an application once, for any experiments.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Assertion, Metadata, SetupStep};
use crate::{cluster::objects::PodSelector, faults::ExerciseAction, streams::Streams};

/// The file of an application, for `--app` and `recoup check`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApplicationFile {
    /// `recoup/v1`.
    pub api_version: String,
    /// `Application`.
    pub kind: String,
    /// Its name.
    pub metadata: Metadata,
    /// The application.
    pub spec: ApplicationSpec,
}

/// An application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApplicationSpec {
    /// Its images and objects. They are installed before the first experiment, and removed after the last one.
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    pub setup: Vec<SetupStep>,
    /// What its users do, as streams by their names.
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    pub streams: Streams,
    /// What must hold for these streams in every experiment: `gap`, `succeeds`, `slowdown`, `sameHolder` and
    /// `oldHolderStaysOut`.
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    pub assertions: Vec<Assertion>,
    /// For `recoup check`: what its users do to objects (default: on recoup's own clusters, it is derived from those
    /// objects in its manifests to which it reacts).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exercise: Option<Vec<ExerciseAction>>,
    /// For `recoup check`: its pods, as in `[{namespace: shop, deployment: web}]` (default: those of its manifests).
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub pods: Vec<PodSelector>,
    /// For `recoup check`: the names of findings that are reported, and fail nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub accepted: Vec<String>,
}
