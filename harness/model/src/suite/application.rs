//! The file that describes an application once, for any experiments.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Assertion, Metadata, SetupStep};
use crate::streams::Streams;

/// The file of an application, for `--app`.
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
}
