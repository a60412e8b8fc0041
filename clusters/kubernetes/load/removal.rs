//! Removes the objects that a request load has created.

use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Service};
use kube::{
    Api, Resource,
    api::{DeleteParams, ListParams},
    core::Request,
};
use recoup_model::cluster::observation::{Failure, FailureClass};
use recoup_node::{LOAD_LABEL, LOAD_NAMESPACE};

use crate::{
    Poll,
    kubernetes::{
        client::{api::REQUEST_TIMEOUT, failure::observer},
        objects::{
            api::ObjectApi,
            states::{deleting, label},
        },
        workload::names::MANAGED_BY,
    },
};

/// Time limit of a request to API servers that a load has just overwhelmed.
const LIMIT: Duration = Duration::from_secs(60);
/// How long to wait until the namespace is gone.
const GONE_LIMIT: Duration = Duration::from_secs(4);
/// How long to wait until a namespace with Services is gone. On a host with two cores, Kubernetes deletes
/// about 12 Services per second.
const SERVICES_LIMIT: Duration = Duration::from_secs(90);

/// Deletes the objects and the namespace of a request load. A namespace without recoup's label belongs to
/// somebody else, and is not deleted.
///
/// The ConfigMaps are deleted first, because deleting them with their namespace needs a working
/// kube-controller-manager. The function then waits for the namespace to disappear, so that the cost of the
/// deletion falls into this step. The wait is short, because an empty namespace affects only the next load,
/// which also waits for it.
pub async fn remove(api: &ObjectApi) -> Result<bool, Failure> {
    let namespaces = Api::<Namespace>::all(api.client());
    let Some(found) = api.within(LIMIT, namespaces.get_opt(LOAD_NAMESPACE)).await? else { return Ok(false) };
    let services = Api::<Service>::namespaced(api.client(), LOAD_NAMESPACE);
    let has_services =
        !api.within(LIMIT, services.list(&ListParams::default().limit(1))).await?.items.is_empty();
    let (limit, period) = if has_services { (SERVICES_LIMIT, 2000) } else { (GONE_LIMIT, 500) };
    let maps = Request::new(ConfigMap::url_path(&(), Some(LOAD_NAMESPACE)));
    let all = DeleteParams::default();
    let of_load = ListParams::default().labels(LOAD_LABEL);
    api.within(LIMIT, api.client().request_text(maps.delete_collection(&all, &of_load).map_err(observer)?))
        .await?;
    let is_active = !deleting(&found.metadata);
    if label(&found.metadata, MANAGED_BY.0) != Some(MANAGED_BY.1) {
        return Ok(false);
    }
    if is_active {
        api.within(LIMIT, namespaces.delete(LOAD_NAMESPACE, &all)).await?;
    }
    let poll = Poll::new(Duration::from_millis(period), limit);
    loop {
        let found = api.within(REQUEST_TIMEOUT, namespaces.get_opt(LOAD_NAMESPACE)).await;
        let stays =
            found.map_or_else(|failure| failure.class == FailureClass::Timeout, |found| found.is_some());
        if !stays || !poll.again().await {
            return Ok(is_active);
        }
    }
}
