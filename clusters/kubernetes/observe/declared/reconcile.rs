//! Changes a field of an object, and waits until the object's controller has reconciled the change.

use std::{net::IpAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_model::{
    actions::{Change, Part},
    cluster::{
        json::as_text as text,
        observation::{Conn, Failure, Observed},
    },
    streams::Reconcile,
};
use serde_json::{Value, json};

use super::stream::DeclaredStream;
use crate::{
    Attempt, Poll,
    kubernetes::{
        CleanupError,
        client::{
            api::{Api, REQUEST_TIMEOUT},
            failure::unusable,
            http::Call,
        },
        objects::api::ObjectApi,
        observe::wait::Wait,
    },
};

/// How long recoup retries restoring the field while the API is unavailable.
const RESTORE_LIMIT: Duration = Duration::from_secs(15);

/// The reason why an attempt is still waiting.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum ReconcileError {
    #[error("the stream's two `values` are the same")]
    SameValues,
    #[error("{field} is {actual}, not {expected}")]
    NotReconciled { field: String, actual: String, expected: String },
}

pub(super) struct ReconcileStream {
    api: Arc<Api>,
    settings: Reconcile,
    path: String,
    original: Value,
    values: Vec<Value>,
}

/// The default for `values`: a boolean and its negation, or an integer and its successor.
fn usual_values(original: &Value) -> Option<Vec<Value>> {
    let other = original
        .as_bool()
        .map(|is| json!(!is))
        .or_else(|| Some(json!(original.as_i64()?.checked_add(1)?)))?;
    Some(vec![original.clone(), other])
}

impl ReconcileStream {
    pub async fn open(settings: &Reconcile, api: &Arc<Api>) -> Result<ReconcileStream, Failure> {
        let (lb, Reconcile { object, change, values, .. }) = (&api.lb, settings);
        let collection = ObjectApi::new(lb).of(object, None, REQUEST_TIMEOUT).await?;
        let path = format!("{}/{}", collection.resource_url(), object.name);
        let found: Value = lb.read(&path, REQUEST_TIMEOUT).await?;
        let original = found.pointer(change.pointer()).cloned();
        let original = original
            .ok_or_else(|| unusable(format!("the object has no field {change}: set the field first")))?;
        let values = values.clone().or_else(|| usual_values(&original)).ok_or_else(|| {
            unusable(format!(
                "{change} is neither an integer nor a boolean: set `values` to two values, for example [a, b]"
            ))
        })?;
        let stream =
            ReconcileStream { api: Arc::clone(api), settings: settings.clone(), path, original, values };
        // Attempts retry every API error, so a dry run must reveal a rejected patch here.
        for value in &stream.values {
            let mut call = stream.set(value);
            call.path.push_str("&dryRun=All");
            lb.call(Conn::Reused, call, REQUEST_TIMEOUT).await?;
        }
        Ok(stream)
    }

    fn set(&self, value: &Value) -> Call {
        let patch = json!([{ "op": "replace", "path": self.settings.change.pointer(), "value": value }]);
        Call::patch(
            format!("{}?fieldManager=recoup", self.path),
            "application/json-patch+json",
            patch.to_string(),
        )
    }

    /// Selects the next value. The status must not show this value yet, or the attempt would succeed without
    /// the controller.
    fn next_value(&self, object: &Value) -> Option<&Value> {
        let [spec, status] =
            [&self.settings.change, &self.settings.until].map(|field| text(object.pointer(field.pointer())));
        let new = self.values.iter().filter(|value| self.counts_generations() || text(Some(value)) != status);
        new.min_by_key(|value| text(Some(value)) == spec)
    }

    fn counts_generations(&self) -> bool {
        self.settings.until.pointer().ends_with("/observedGeneration")
    }

    /// Checks whether the controller has reconciled the change to `value`, which produced `generation`. The
    /// error contains the current status.
    fn check_reconciled(
        &self,
        object: &Value,
        value: &Value,
        generation: Option<i64>,
    ) -> Result<(), ReconcileError> {
        let until = &self.settings.until;
        let status = object.pointer(until.pointer());
        let (has, requested) = match generation.filter(|_| self.counts_generations()) {
            Some(generation) => (status.and_then(Value::as_i64) >= Some(generation), &json!(generation)),
            None => (text(status) == text(Some(value)), value),
        };
        if has {
            return Ok(());
        }
        Err(ReconcileError::NotReconciled {
            field: until.to_string(),
            actual: status.map_or_else(|| "missing".to_owned(), Value::to_string),
            expected: requested.to_string(),
        })
    }
}

#[async_trait]
impl DeclaredStream for ReconcileStream {
    async fn attempt(&self, _: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let wait = Wait::new(&self.api, attempt);
        let choose = |object: &Value| self.next_value(object).ok_or(ReconcileError::SameValues);
        let value = wait.until(&self.path, choose).await?;
        let changed: Option<Value> = wait.change(self.set(value), None).await?;
        let generation = changed.and_then(|object| object["metadata"]["generation"].as_i64());
        wait.until(&self.path, |object| self.check_reconciled(object, value, generation)).await?;
        Ok(Observed::Answered)
    }

    async fn restore(&self) -> Result<(), CleanupError> {
        let (Reconcile { object, change, .. }, original) = (&self.settings, &self.original);
        let field =
            Change { before: original.clone(), after: Value::Null, field: Some(change.pointer().to_owned()) };
        let objects = ObjectApi::new(&self.api.lb);
        let restore = || objects.restore(object, Part::Whole, None, &field);
        let restored = Poll::new(self.api.lb.period, RESTORE_LIMIT).retry(restore, |_| false).await;
        restored.map(drop).map_err(|source| CleanupError::Field {
            object: object.to_string(),
            field: change.to_string(),
            original: original.to_string(),
            source,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::example::cluster;

    fn stream(until: &str) -> ReconcileStream {
        let settings = json!({ "object": "shop/widget/a", "change": ".spec.size", "until": until });
        let api = cluster("http://127.0.0.1:1", true).api;
        let settings = serde_json::from_value(settings).unwrap();
        ReconcileStream {
            api,
            settings,
            path: String::new(),
            original: json!(0),
            values: usual_values(&json!(0)).unwrap(),
        }
    }

    #[tokio::test]
    async fn an_attempt_cannot_succeed_without_the_controller() {
        let stream = stream(".status.size");
        for (spec, status, next) in
            [(0, json!(null), 1), (1, json!("1"), 0), (1, json!(0), 1), (0, json!(7), 1)]
        {
            let object = json!({ "spec": { "size": spec }, "status": { "size": status } });
            assert_eq!(stream.next_value(&object), Some(&json!(next)), "{object}");
            assert!(stream.check_reconciled(&object, &json!(next), Some(1)).is_err(), "{object}");
        }
        assert_eq!(stream.check_reconciled(&json!({ "status": { "size": 1 } }), &json!(1), Some(9)), Ok(()));
    }

    #[tokio::test]
    async fn an_observed_generation_is_compared_with_that_of_the_change() {
        let stream = stream(".status.observedGeneration");
        let object = json!({ "spec": { "size": 0 }, "status": { "observedGeneration": 1 } });
        assert_eq!(stream.next_value(&object), Some(&json!(1)));
        let followed =
            [1, 2].map(|generation| stream.check_reconciled(&object, &json!(1), Some(generation)).is_ok());
        assert_eq!(followed, [true, false]);
    }
}
