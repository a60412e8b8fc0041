//! Dry-run writes, which go through admission but change nothing.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::StreamType;
use crate::{cluster::objects::ObjectRef, probes::Rate};

/// The object to update, for example `shop/configmap/settings`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Write(pub ObjectRef);

impl StreamType for Write {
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
