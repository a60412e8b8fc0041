//! The number of ready pods.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{RejectIf, StreamType};
use crate::{cluster::objects::PodSelector, defaults::number, probes::Rate};

/// The settings of a `pods` stream. It counts all pods of a namespace, or those that match every field that is given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReadyPods {
    /// The namespace of the pods.
    pub namespace: String,
    /// Labels that the pods must have, for example `{app: web}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
    /// A label selector in kubectl syntax, for example `app in (web, api), !canary`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// The name of the Deployment that owns the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<String>,
    /// The minimum number of ready pods (default 1). Terminating pods do not count.
    #[serde(default = "number::<1>")]
    pub at_least: u32,
}

impl ReadyPods {
    /// The pods that are counted.
    pub fn of(&self) -> PodSelector {
        let ReadyPods { namespace, labels, selector, deployment, .. } = self.clone();
        PodSelector { namespace, labels, selector, deployment, ..PodSelector::default() }
    }
}

impl StreamType for ReadyPods {
    fn check(&self, reject_if: &mut RejectIf<'_>) {
        self.of().check("", reject_if);
        reject_if(self.at_least == 0, ".atLeast", "must be at least 1, or the stream could not fail");
    }

    fn rate(&self) -> Rate {
        Rate::millis(250, 1000)
    }

    fn describe(&self) -> String {
        format!("count the ready {} (at least {})", self.of(), self.at_least)
    }

    fn outage(&self) -> &'static str {
        "too few pods were ready"
    }
}
