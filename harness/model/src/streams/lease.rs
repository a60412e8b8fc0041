//! The holder of any Lease.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Namespaced, StreamType};
use crate::probes::Rate;

/// A Lease: `NAMESPACE/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Lease(pub Namespaced);

impl StreamType for Lease {
    fn rate(&self) -> Rate {
        Rate::millis(200, 1000)
    }

    fn describe(&self) -> String {
        format!("read the holder of the Lease {}", self.0)
    }

    fn outage(&self) -> &'static str {
        "the Lease could not be read"
    }
}
