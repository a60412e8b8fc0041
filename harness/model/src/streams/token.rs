//! The validity of a service account's tokens.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Namespaced, StreamType};
use crate::probes::Rate;

/// The settings of a `token` stream. Attempts rotate through the API servers, and skip any that do not
/// respond.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Token {
    /// The service account as `NAMESPACE/NAME`, for example `shop/default`.
    pub of: Namespaced,
    /// If `true`, each attempt requests a new token from one API server and presents it to another. By
    /// default, all attempts use one token from before the baseline, like a running pod.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renew: bool,
}

impl StreamType for Token {
    fn rate(&self) -> Rate {
        Rate::millis(500, 5000)
    }

    fn describe(&self) -> String {
        format!(
            "check {} token of the service account {}",
            if self.renew { "a new" } else { "an existing" },
            self.of
        )
    }

    fn outage(&self) -> &'static str {
        "a valid token was rejected"
    }
}
