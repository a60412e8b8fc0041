//! Writes that pass admission and change nothing.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Kind;
use crate::{cluster::objects::ObjectRef, probes::Rate};

/// The object, as in `shop/configmap/settings`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Write(pub ObjectRef);

impl Kind for Write {
    fn rate(&self) -> Rate {
        Rate::millis(500, 1000)
    }

    fn describe(&self) -> String {
        format!("change {} in a dry run", self.0)
    }

    fn outage(&self) -> &'static str {
        "writes failed"
    }
}
