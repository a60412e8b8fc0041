//! Lookups in the cluster's DNS.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{RejectIf, StreamType};
use crate::probes::Rate;

/// A fully qualified domain name, for example `web.shop.svc.cluster.local`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Dns(pub String);

impl StreamType for Dns {
    fn check(&self, reject_if: &mut RejectIf<'_>) {
        let name = self.0.strip_suffix('.').unwrap_or(&self.0);
        let is_label = |label: &str| {
            (1..64).contains(&label.len())
                && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        };
        let is_full = name.len() < 254 && name.contains('.') && name.split('.').all(is_label);
        reject_if(!is_full, "", "must be a fully qualified name, for example web.shop.svc.cluster.local");
    }

    fn rate(&self) -> Rate {
        Rate::millis(200, 1000)
    }

    fn describe(&self) -> String {
        format!("look up {} from each worker", self.0)
    }

    fn outage(&self) -> &'static str {
        "lookups failed"
    }

    fn is_from_workers(&self) -> bool {
        true
    }
}
