//! Makes an injected conflict real.
//!
//! An API server rejects an update with 409 only if the object has a newer version. A controller may therefore drop the
//! error and wait for that version's watch event.

use recoup_model::{
    actions::{ApiAction, Part, PatchKind},
    cluster::{objects::ObjectRef, request::ApiRequest},
    faults::{Answer, RequestsStep},
    history::TOUCHED,
    record::event::Event,
};
use serde_json::json;
use tokio::sync::watch;

use crate::{
    context::Context,
    perform::{SHORT_RETRY_TIMEOUT, request_with_retries},
};

/// Annotates each object of a canary whose update the rule of `step` rejects with 409. Returns when the rule is removed.
pub(crate) async fn touch_objects(
    context: &Context,
    step: u32,
    rule: &RequestsStep,
    mut matches: watch::Receiver<u32>,
) {
    let (Some(canaries), Some(Answer::Status(409))) = (context.setup.canaries(), rule.answer) else { return };
    let mut read: usize = 0;
    while matches.changed().await.is_ok() {
        for record in context.recorder.experiment_from(read) {
            read += 1;
            let Event::RuleMatch(matched) = record.event else { continue };
            let Some(ApiRequest { verb, group, resource, namespace, name, .. }) = matched.request else {
                continue;
            };
            let object = ObjectRef {
                namespace: (!namespace.is_empty()).then_some(namespace),
                kind: format!("{resource}.{group}"),
                name,
            };
            let is_canary =
                object.namespace.as_ref().unwrap_or(&object.name).starts_with(&canaries.placement.namespace);
            if matched.step == step && is_canary && ["update", "patch"].contains(&verb.as_str()) {
                let patch = json!({"metadata": {"annotations": {TOUCHED: record.at.0.to_string()}}});
                let touch = ApiAction::Patch {
                    object,
                    part: Part::Whole,
                    patch,
                    kind: PatchKind::Merge,
                    dry_run: false,
                };
                if let Err(error) = request_with_retries(&*context.cluster, &touch, SHORT_RETRY_TIMEOUT).await
                {
                    context.recorder.note(format!("an injected conflict has no newer version: {error}"));
                }
            }
        }
    }
}
