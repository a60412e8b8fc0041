//! Whether each worker acts on new objects.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::StreamType;
use crate::probes::Rate;

/// The object that each attempt creates in recoup's namespace for each worker. A lost object is recreated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum OnWorkers {
    /// A Service for the echo pods. The worker must route requests to it.
    Service,
    /// A pod on the worker, which must start it.
    Pod,
}

impl StreamType for OnWorkers {
    // The Kubernetes SLO for pod startup is 5 s. The threshold is higher because a small host starts several
    // pods at once. See
    // <https://github.com/kubernetes/community/blob/master/sig-scalability/slos/pod_startup_latency.md>.
    fn rate(&self) -> Rate {
        Rate::millis(3000, 180_000).slow_after(8000)
    }

    fn describe(&self) -> String {
        match self {
            OnWorkers::Service => "create a Service, and send requests to it from each worker".to_owned(),
            OnWorkers::Pod => "create a pod on each worker, and wait until it runs".to_owned(),
        }
    }

    fn outage(&self) -> &'static str {
        match self {
            OnWorkers::Service => "a new Service was unreachable",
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
