//! The Widget controller.

use std::{sync::Arc, time::Duration};

use futures::StreamExt;
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams},
    runtime::{Controller, controller::Action, utils::Backoff, watcher},
};
use serde_json::json;

/// The delay before a retry. kube's default back-off grows to 30 s, which would slow recovery from an outage.
const RETRY: Duration = Duration::from_secs(1);
/// The watch timeout, in seconds. kube notices a dead connection only after this time, which is almost five
/// minutes by default.
const WATCH_TIMEOUT: u32 = 30;

/// Reconciles the Widgets of the operator's namespace, until the future is dropped.
pub async fn control(client: Client) {
    let widget = ApiResource::from_gvk(&GroupVersionKind::gvk("example.com", "v1", "Widget"));
    let widgets = Api::default_namespaced_with(client, &widget);
    Controller::new_with(widgets.clone(), watcher::Config::default().timeout(WATCH_TIMEOUT), widget)
        .trigger_backoff(Constant)
        .run(reconcile, |_, _, _| Action::requeue(RETRY), Arc::new(widgets))
        .for_each(async |result| {
            if let Err(error) = result {
                eprintln!("{error}");
            }
        })
        .await;
}

async fn reconcile(widget: Arc<DynamicObject>, widgets: Arc<Api<DynamicObject>>) -> kube::Result<Action> {
    let size = &widget.data["spec"]["size"];
    if widget.data["status"]["size"] != *size {
        let patch = Patch::Merge(json!({"status": {"size": size}}));
        widgets.patch_status(&widget.name_any(), &PatchParams::default(), &patch).await?;
    }
    Ok(Action::await_change())
}

/// A back-off that always waits for [`RETRY`].
struct Constant;

impl Iterator for Constant {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(RETRY)
    }
}

impl Backoff for Constant {
    fn reset(&mut self) {}
}
