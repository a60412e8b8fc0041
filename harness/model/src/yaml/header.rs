//! The fields that begin every file of recoup.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The value of `apiVersion` that this version reads.
pub const API_VERSION: &str = "recoup/v1";

/// The name of an experiment or an application.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Metadata {
    /// An experiment's name has the form `AREA/EXPERIMENT`, like its file path, for example `shop/node-loss`.
    /// An application's name is one word, for example `shop`.
    pub name: String,
    /// Labels, for other tools; recoup ignores them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations, for other tools; recoup ignores them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}
