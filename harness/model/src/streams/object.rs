//! A condition on a field of any object.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};

use super::{Field, RejectIf, StreamType};
use crate::{
    cluster::{json::as_text, objects::ObjectRef},
    probes::Rate,
};

/// The settings of an `object` stream. It needs either `field` or `condition`. All comparisons that are given must hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ObjectState {
    /// The object to read, for example `shop/deployment/web`.
    pub of: ObjectRef,
    /// The field to check, for example `.status.phase`. Without a comparison, the field only has to exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub field: Option<Field>,
    /// The condition type to check in `.status.conditions`, for example `Ready`. Without a comparison, its
    /// status must be `True`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// The expected value, for example `Running`. A missing field equals 0, false and the empty string,
    /// because the API server omits those values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub equals: Option<Value>,
    /// The field must exist and differ from this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_equals: Option<Value>,
    /// The minimum value of the field, inclusive. A missing field counts as 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_least: Option<Number>,
    /// The maximum value of the field, inclusive. A missing field counts as 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_most: Option<Number>,
    /// If `false`, the field must keep its value from before the baseline. If `true`, it must exist and have
    /// a different value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed: Option<bool>,
}

impl ObjectState {
    /// Names the compared value, for example `.status.phase` or `the condition Ready`.
    pub fn subject(&self) -> String {
        let condition = || format!("the condition {}", self.condition.as_deref().unwrap_or_default());
        self.field.as_ref().map_or_else(condition, Field::to_string)
    }

    fn entry<'a>(&self, object: &'a Value) -> Option<&'a Value> {
        let expected = self.condition.as_ref()?;
        let mut all = object["status"]["conditions"].as_array()?.iter();
        all.find(|one| one["type"].as_str().is_some_and(|name| name.eq_ignore_ascii_case(expected)))
    }

    /// The value that is compared, if the object has it.
    pub fn value<'a>(&self, object: &'a Value) -> Option<&'a Value> {
        let value = match &self.field {
            Some(field) => object.pointer(field.pointer()),
            None => self.entry(object)?.get("status"),
        };
        value.filter(|value| !value.is_null())
    }

    /// Each comparison in words, and whether it holds.
    fn comparisons(&self, value: Option<&Value>, first: Option<&Value>) -> Vec<(String, bool)> {
        // YAML parses `True` as a boolean, but a condition's status is a string.
        let is = |expected: &Value| match (expected, value) {
            (Value::Bool(expected), Some(Value::String(text))) => {
                text.eq_ignore_ascii_case(&expected.to_string())
            }
            (_, None) if self.condition.is_some() => false,
            _ => as_text(value) == as_text(Some(expected)),
        };
        let number = value.map_or(Some(0.0), |value| value.as_f64().or_else(|| value.as_str()?.parse().ok()));
        let all = [
            self.equals.as_ref().map(|expected| (expected.to_string(), is(expected))),
            self.not_equals
                .as_ref()
                .map(|other| (format!("other than {other}"), value.is_some() && !is(other))),
            self.at_least.as_ref().map(|least| (format!("at least {least}"), number >= least.as_f64())),
            self.at_most
                .as_ref()
                .map(|most| (format!("at most {most}"), number.is_some() && number <= most.as_f64())),
            self.changed.map(|changed| match changed {
                true => ("changed".to_owned(), value.is_some() && value != first),
                false => ("unchanged".to_owned(), value == first),
            }),
        ];
        let given: Vec<_> = all.into_iter().flatten().collect();
        match (given.is_empty(), &self.condition) {
            (false, _) => given,
            (true, Some(_)) => vec![("\"True\"".to_owned(), is(&Value::Bool(true)))],
            (true, None) => vec![("set".to_owned(), value.is_some())],
        }
    }

    /// Describes the first failed comparison, if any. `first` is the value before the baseline. Values of
    /// Secrets are never included.
    ///
    /// A condition with an older `observedGeneration` is out of date. See `Condition` in
    /// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/apis/meta/v1/types.go>.
    pub fn violation(&self, object: &Value, first: Option<&Value>) -> Option<String> {
        let subject = self.subject();
        let value = self.value(object);
        let entry = self.entry(object);
        let seen = entry.and_then(|entry| entry["observedGeneration"].as_i64());
        if seen.is_some() && seen < object["metadata"]["generation"].as_i64() {
            return Some(format!("{subject} is stale: it refers to an earlier generation"));
        }
        let (expected, _) = self.comparisons(value, first).into_iter().find(|(_, holds)| !holds)?;
        if object["kind"] == "Secret" {
            return Some(format!("{subject} should be {expected}"));
        }
        let shown = value.map_or_else(|| "missing".to_owned(), Value::to_string);
        let why = entry.and_then(|entry| entry["message"].as_str().or(entry["reason"].as_str()));
        let why = why.map(|why| format!(": {why}")).unwrap_or_default();
        Some(format!("{subject} is {shown}, but should be {expected}{why}"))
    }
}

impl StreamType for ObjectState {
    fn check(&self, reject_if: &mut RejectIf<'_>) {
        reject_if(
            self.field.is_some() == self.condition.is_some(),
            "",
            "needs exactly one of field, condition",
        );
        let [least, most] =
            [&self.at_least, &self.at_most].map(|limit| limit.as_ref().and_then(Number::as_f64));
        let message = "a condition's status is not a number: compare it with `equals`";
        reject_if(self.condition.is_some() && least.or(most).is_some(), ".condition", message);
        reject_if(most.is_some() && least > most, ".atLeast", "is more than `atMost`");
    }

    fn rate(&self) -> Rate {
        Rate::millis(250, 1000)
    }

    fn describe(&self) -> String {
        let expected: Vec<String> =
            self.comparisons(None, None).into_iter().map(|(words, _)| words).collect();
        format!("check that {} of {} is {}", self.subject(), self.of, expected.join(" and "))
    }

    fn outage(&self) -> &'static str {
        "the object was not in the expected state"
    }
}
