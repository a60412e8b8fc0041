//! Whether the controllers that need discovery still clean up.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Kind;
use crate::probes::Rate;

/// What each attempt creates and deletes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum CleanUp {
    /// The empty namespace `recoup-deleted`, which must then disappear.
    Namespace,
    /// A ConfigMap in recoup's namespace; the garbage collector must then delete the one that it owns.
    Owner,
}

impl Kind for CleanUp {
    fn rate(&self) -> Rate {
        match self {
            // The namespace controller waits for 5 s before it begins.
            CleanUp::Namespace => Rate::millis(3000, 180_000).slow_after(15_000),
            CleanUp::Owner => Rate::millis(1000, 180_000).slow_after(5000),
        }
    }

    fn describe(&self) -> String {
        match self {
            CleanUp::Namespace => "delete a namespace, and wait until it is gone".to_owned(),
            CleanUp::Owner => "delete an owner, and wait until its dependent is gone".to_owned(),
        }
    }

    fn outage(&self) -> &'static str {
        match self {
            CleanUp::Namespace => "a deleted namespace stayed",
            CleanUp::Owner => "garbage was not collected",
        }
    }

    fn is_operation(&self) -> bool {
        true
    }
}
