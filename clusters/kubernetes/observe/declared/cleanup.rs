//! Deletes a namespace or an owner object, and waits until the namespace controller or the garbage collector
//! has finished the deletion.

use std::{net::IpAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Conn, Failure, FailureClass, Observed},
    streams::CleanUp,
};
use serde_json::{Value, json};

use super::stream::DeclaredStream;
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::Api,
            failure::unusable,
            http::{APPLY, Call},
        },
        observe::wait::Wait,
        workload::names::{MANAGED_BY, core},
    },
};

const NAMESPACES: &str = "/api/v1/namespaces";
const NAMESPACE: &str = "recoup-deleted";

pub(super) struct DeletionStream {
    what: CleanUp,
    api: Arc<Api>,
}

fn manifest(kind: &str, name: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": name, "labels": { (MANAGED_BY.0): MANAGED_BY.1 } } })
}

impl DeletionStream {
    pub fn open(what: CleanUp, api: &Arc<Api>) -> DeletionStream {
        DeletionStream { what, api: Arc::clone(api) }
    }

    async fn is_gone(&self, path: &str, limit: Duration) -> Result<(), Failure> {
        match self.api.lb.read::<Value>(path, limit).await {
            Err(failure) if failure.status == Some(404) => Ok(()),
            found => {
                let found = found?;
                let mut conditions = found["status"]["conditions"].as_array().into_iter().flatten();
                let why =
                    conditions.find(|one| one["status"] == "True").and_then(|one| one["message"].as_str());
                Err(Failure::new(FailureClass::Unavailable, why.unwrap_or("the object still exists")))
            }
        }
    }

    /// Creates and deletes the namespace, and returns its path. Fails if somebody else created a namespace
    /// with that name.
    async fn delete_namespace(&self, wait: &Wait<'_>) -> Result<String, Failure> {
        let path = format!("{NAMESPACES}/{NAMESPACE}");
        wait.change::<Value>(Call::post(NAMESPACES, &manifest("Namespace", NAMESPACE)), Some(409)).await?;
        match self.api.lb.read::<Value>(&path, Duration::from_secs(5)).await {
            Ok(found) if found["metadata"]["labels"][MANAGED_BY.0] != MANAGED_BY.1 => {
                return Err(unusable(format!("recoup did not create the namespace {NAMESPACE}")));
            }
            Err(failure) if failure.status == Some(404) => return Ok(path),
            found => drop(found?),
        }
        wait.repeat(|limit| self.api.lb.delete(&path, limit)).await.map(|()| path)
    }

    /// Creates an owner with a dependent, and deletes the owner. Returns the path of the dependent.
    async fn delete_owner(&self, wait: &Wait<'_>) -> Result<String, Failure> {
        let path = |name: &str| format!("{}/{name}", core("configmaps"));
        let apply = |name: &str, object: &Value| {
            Call::patch(format!("{}?fieldManager=recoup&force=true", path(name)), APPLY, object.to_string())
        };
        let owner = wait.change::<Value>(apply("owner", &manifest("ConfigMap", "owner")), None).await?;
        let uid = &owner.unwrap_or_default()["metadata"]["uid"];
        let mut dependent = manifest("ConfigMap", "dependent");
        dependent["metadata"]["ownerReferences"] =
            json!([{ "apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid }]);
        wait.repeat(|limit| self.api.lb.call(Conn::Reused, apply("dependent", &dependent), limit)).await?;
        wait.repeat(|limit| self.api.lb.delete(path("owner"), limit)).await.map(|()| path("dependent"))
    }
}

#[async_trait]
impl DeclaredStream for DeletionStream {
    async fn attempt(&self, _: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let wait = Wait::new(&self.api, attempt);
        let path = match self.what {
            CleanUp::Namespace => self.delete_namespace(&wait).await?,
            CleanUp::Owner => self.delete_owner(&wait).await?,
        };
        wait.repeat(|limit| self.is_gone(&path, limit)).await.map(|()| Observed::Answered)
    }
}
