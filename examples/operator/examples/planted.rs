//! A variant of the operator with planted bugs, selected by the environment variable `FAULT`. It creates a
//! ConfigMap for each Widget, and uses a finalizer to delete it.

#[path = "../src/election.rs"]
mod election;

use std::{env, future::pending, sync::Arc, time::Duration};

use anyhow::{Context as _, bail};
use futures::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams},
    runtime::{Controller, controller::Action, watcher},
};
use serde_json::json;
use tokio::{
    signal::unix::{SignalKind, signal},
    time::timeout,
};

const FINALIZER: &str = "example.com/config-map";
/// A request on a dead connection would otherwise wait for minutes.
const RECONCILE_LIMIT: Duration = Duration::from_secs(8);
/// The watch timeout, in seconds. kube reconnects a dead watch soon after this time.
const WATCH_TIMEOUT: u32 = 30;

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    None,
    /// The creation of a ConfigMap is not idempotent.
    Create,
    /// The finalizer is removed before the ConfigMap.
    Finalizer,
    /// A leader keeps reconciling after it has lost the Lease.
    Lease,
    /// A failed reconciliation is retried without back-off.
    BackOff,
}

struct Operator {
    fault: Fault,
    kind: ApiResource,
    widgets: Api<DynamicObject>,
    maps: Api<ConfigMap>,
}

impl Operator {
    async fn control(self: Arc<Self>) {
        let pause = Duration::from_secs(if self.fault == Fault::BackOff { 0 } else { 1 });
        let config = watcher::Config::default().timeout(WATCH_TIMEOUT);
        let reconcile = |widget: Arc<DynamicObject>, operator: Arc<Operator>| async move {
            let reconciled = timeout(RECONCILE_LIMIT, operator.reconcile(&widget)).await;
            reconciled.map_err(|late| kube::Error::Service(late.into()))?.map(|()| Action::await_change())
        };
        Controller::new_with(self.widgets.clone(), config, self.kind.clone())
            .run(reconcile, move |_, _, _| Action::requeue(pause), self)
            .for_each(async |result| drop(result.inspect_err(|error| eprintln!("{error}"))))
            .await;
    }

    async fn reconcile(&self, widget: &DynamicObject) -> kube::Result<()> {
        let name = widget.name_any();
        let size = &widget.data["spec"]["size"];
        let has_finalizer = widget.finalizers().iter().any(|one| one == FINALIZER);
        match (widget.metadata.deletion_timestamp.is_some(), has_finalizer) {
            (true, false) => Ok(()),
            (true, true) if self.fault == Fault::Finalizer => {
                self.set_finalizers(&name, &[]).await?;
                self.delete_maps(&name).await
            }
            (true, true) => {
                self.delete_maps(&name).await?;
                self.set_finalizers(&name, &[]).await
            }
            (false, false) => self.set_finalizers(&name, &[FINALIZER]).await,
            (false, true) if widget.data["status"]["size"] == *size => Ok(()),
            (false, true) => {
                if widget.data["status"].is_null() {
                    self.create_map(&name).await?;
                }
                let patch = Patch::Merge(json!({"status": {"size": size}}));
                self.widgets.patch_status(&name, &PatchParams::default(), &patch).await.map(drop)
            }
        }
    }

    async fn create_map(&self, widget: &str) -> kube::Result<()> {
        let mut map = ConfigMap::default();
        map.labels_mut().insert("widget".to_owned(), widget.to_owned());
        match self.fault {
            Fault::Create => map.metadata.generate_name = Some(format!("{widget}-")),
            _ => map.metadata.name = Some(widget.to_owned()),
        }
        match self.maps.create(&Default::default(), &map).await {
            Err(kube::Error::Api(status)) if status.reason == "AlreadyExists" => Ok(()),
            created => created.map(drop),
        }
    }

    async fn delete_maps(&self, widget: &str) -> kube::Result<()> {
        let own = ListParams::default().labels(&format!("widget={widget}"));
        self.maps.delete_collection(&Default::default(), &own).await.map(drop)
    }

    async fn set_finalizers(&self, widget: &str, finalizers: &[&str]) -> kube::Result<()> {
        let patch = Patch::Merge(json!({"metadata": {"finalizers": finalizers}}));
        self.widgets.patch(widget, &PatchParams::default(), &patch).await.map(drop)
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let fault = match env::var("FAULT").context("FAULT")?.as_str() {
        "none" => Fault::None,
        "create" => Fault::Create,
        "finalizer" => Fault::Finalizer,
        "lease" => Fault::Lease,
        "back-off" => Fault::BackOff,
        other => bail!("FAULT is {other}; expected none, create, finalizer, lease or back-off"),
    };
    let client = Client::try_default().await?;
    let election = election::Election::new(client.clone(), env::var("POD_NAME").context("POD_NAME")?);
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("example.com", "v1", "Widget"));
    let widgets = Api::default_namespaced_with(client.clone(), &kind);
    let operator = Arc::new(Operator { fault, kind, widgets, maps: Api::default_namespaced(client) });
    let lead = async || {
        election.keep().await;
        if fault == Fault::Lease {
            pending::<()>().await;
        }
    };
    let work = async {
        loop {
            election.acquire().await;
            tokio::select! {
                () = operator.clone().control() => {}
                () = lead() => println!("lost the Lease"),
            }
        }
    };
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        () = work => {}
        _ = terminate.recv() => {}
    }
    election.release().await
}
