//! Creates and deletes a namespace, and waits until it is gone.

use recoup_model::cluster::observation::FailureCause;

use super::prelude::*;
use crate::kubernetes::client::http::Call;

pub struct NamespaceDeletion;

#[async_trait]
impl Probe for NamespaceDeletion {
    /// None, because deleting any namespace comes close to cluster-admin.
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(_: &mut Opening<'_>) -> Result<Self, Unopened> {
        Ok(Self)
    }

    async fn attempt(&self, Tester { api, .. }: &Tester<'_>) -> Result<Observed, Failure> {
        let manifest = json!({"apiVersion": "v1", "kind": "Namespace"});
        let created =
            api.retry_unless_denied(|| api.create_global("/api/v1/namespaces", manifest.clone())).await?;
        api.retry_unless_denied(|| api.write(Call::delete(&created.path))).await?;
        api.retry(|| async {
            let namespace: Value = match api.read(&created.path).await {
                Err(failure) if failure.is(FailureCause::NoSuchObject) => return Ok(()),
                read => read?,
            };
            let condition =
                items(&namespace["status"]["conditions"]).find(|condition| condition["status"] == "True");
            let why: &str =
                condition.map_or("no controller acted on it", |condition| text(&condition["message"]));
            Err(pending(format!("an empty namespace was not deleted: {why}")))
        })
        .await?;
        Ok(Observed::Answered)
    }
}
