//! Whether each worker acts on new objects.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Kind;
use crate::probes::Rate;

/// What each attempt creates in recoup's namespace, for each worker. An object that is lost is created again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum OnWorkers {
    /// A Service of the workload; the worker must route it.
    Service,
    /// A pod on the worker, which must start it.
    Pod,
}

impl Kind for OnWorkers {
    // Kubernetes' service level for the start of a pod is 5 s, and small machines start several at once.
    fn rate(&self) -> Rate {
        Rate::millis(3000, 180_000).slow_after(8000)
    }

    fn describe(&self) -> String {
        match self {
            OnWorkers::Service => "create a Service, and request it from each worker".to_owned(),
            OnWorkers::Pod => "create a pod on each worker, and wait until it runs".to_owned(),
        }
    }

    fn outage(&self) -> &'static str {
        match self {
            OnWorkers::Service => "a new Service was not routed",
            OnWorkers::Pod => "a new pod did not start",
        }
    }

    fn is_from_workers(&self) -> bool {
        true
    }

    fn is_operation(&self) -> bool {
        true
    }
}
