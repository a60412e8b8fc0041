//! Deletes the state that an application leaves behind, so that its next installation starts clean.

use std::collections::BTreeSet;

use recoup_clusters::ClusterError;
use recoup_model::{
    actions::{ApiAction, Part},
    cluster::objects::ObjectRef,
    suite::SetupStep,
};

use crate::{
    context::Context,
    perform::{SHORT_RETRY_TIMEOUT, request_with_retries},
};

/// Deletes the Secrets, ConfigMaps and Leases without an owner that the application created in the namespaces
/// of its setup.
///
/// Applies only to `recoup check`, where the application is the proxy's only client, and only on clusters
/// that recoup created.
pub(super) async fn delete(context: &Context, setup: &[SetupStep]) -> Result<(), ClusterError> {
    let created = context.proxy.take_created();
    if !context.setup.cleanup().deletes_application_state || context.cluster.fingerprint().profile.is_empty()
    {
        return Ok(());
    }
    let mut namespaces = BTreeSet::new();
    for apply in setup.iter().filter_map(SetupStep::applied) {
        for manifest in apply.manifests() {
            namespaces.insert(ObjectRef::of_manifest(manifest, Some(apply.namespace())).namespace);
        }
    }
    let api = &*context.cluster;
    for object in created.into_iter().filter(|object| namespaces.contains(&object.namespace)) {
        let read = ApiAction::Get { object: object.clone(), part: Part::Whole };
        let found =
            request_with_retries(api, &read, SHORT_RETRY_TIMEOUT).await?.found.now.unwrap_or_default();
        if let Some(uid) = found["metadata"]["uid"].as_str()
            && found["metadata"]["ownerReferences"][0].is_null()
        {
            request_with_retries(
                api,
                &ApiAction::Delete { object, uid: uid.to_owned() },
                SHORT_RETRY_TIMEOUT,
            )
            .await?;
        }
    }
    Ok(())
}
