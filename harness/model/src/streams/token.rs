//! The validity of a service account's tokens.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Kind, Namespaced};
use crate::probes::Rate;

/// The settings of a `token` stream. Each attempt asks another API server, and the next one if that does not answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Token {
    /// The service account: `NAMESPACE/NAME`.
    pub of: Namespaced,
    /// Each attempt gets a new token from one API server and shows it to another. Otherwise all use one token from
    /// before the baseline, as a running pod does (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renew: bool,
}

impl Kind for Token {
    fn rate(&self) -> Rate {
        Rate::millis(500, 5000)
    }

    fn describe(&self) -> String {
        format!("check {} token of the service account {}", if self.renew { "a new" } else { "one" }, self.of)
    }

    fn outage(&self) -> &'static str {
        "a valid token was refused"
    }
}
