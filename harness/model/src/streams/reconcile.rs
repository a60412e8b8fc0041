//! Measures how long a controller takes to reconcile a change.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Field, RejectIf, StreamType};
use crate::{cluster::objects::ObjectRef, probes::Rate};

/// The settings of a `reconcile` stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reconcile {
    /// The object to change, for example `shop/widget/a`.
    pub object: ObjectRef,
    /// The field that each attempt changes, for example `.spec.size`. It must exist, and is restored
    /// afterwards.
    pub change: Field,
    /// The field that the controller must set to the same value, for example `.status.size`. A field named
    /// `observedGeneration` must reach the object's generation instead.
    pub until: Field,
    /// The two values to alternate between, for example `[1, 2]` (default: the current number and that number
    /// plus one, or true and false).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub values: Option<Vec<Value>>,
}

impl StreamType for Reconcile {
    fn check(&self, reject_if: &mut RejectIf<'_>) {
        reject_if(
            self.change == self.until,
            ".until",
            "must differ from `change`: use the field that the controller updates",
        );
        let is_wrong = |values: &Vec<Value>| !matches!(&values[..], [one, other] if one != other);
        reject_if(
            self.values.as_ref().is_some_and(is_wrong),
            ".values",
            "needs two different values, for example [1, 2]",
        );
    }

    fn rate(&self) -> Rate {
        Rate::millis(1000, 90_000).slow_after(5000)
    }

    fn describe(&self) -> String {
        format!("change {} of {}, and wait until {} is updated", self.change, self.object, self.until)
    }

    fn outage(&self) -> &'static str {
        "a change was not reconciled"
    }

    fn is_operation(&self) -> bool {
        true
    }
}
