//! Checks the namespace controller and the garbage collector, which both depend on API discovery.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::StreamType;
use crate::probes::Rate;

/// The object that each attempt creates and deletes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum CleanUp {
    /// The empty namespace `recoup-deleted`, which must then disappear.
    Namespace,
    /// A ConfigMap in recoup's namespace that owns a second ConfigMap. The garbage collector must then delete
    /// the dependent.
    Owner,
}

impl StreamType for CleanUp {
    fn rate(&self) -> Rate {
        match self {
            // The namespace controller waits 5 s before it starts. See `namespaceDeletionGracePeriod` in
            // <https://github.com/kubernetes/kubernetes/blob/master/pkg/controller/namespace/namespace_controller.go>.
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
            CleanUp::Namespace => "a deleted namespace stayed in Terminating",
            CleanUp::Owner => "garbage collection stalled",
        }
    }

    fn is_operation(&self) -> bool {
        true
    }
}
